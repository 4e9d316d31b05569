/**
 * Makes messages refer to settings by their `embedRedis` or `dcache run` names. This must be the worker thread's first
 * import, because other modules build messages while they load.
 */

import { workerData } from 'node:worker_threads';
import { useSettingNames } from '#base';
import type { ResolvedOptions } from './resolved-options.ts';
import { settingNamesOf } from './setting-names.ts';

useSettingNames(settingNamesOf((workerData.config as ResolvedOptions).entryPoint));
