/** The first import of the worker thread, because other modules create messages while they load. */
import { workerData } from 'node:worker_threads';
import { useSettingNames } from '@dcache/base';
import type { ResolvedOptions } from './resolved-options.js';
import { settingNamesOf } from './setting-names.js';

useSettingNames(settingNamesOf((workerData.config as ResolvedOptions).entryPoint));
