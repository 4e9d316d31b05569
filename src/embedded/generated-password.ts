import { type Logger, settingName } from '#base';
import { askAt, type Owner } from '#base/data-directory';
import { claimPassword, generatePassword } from './password-file.ts';
import type { ResolvedOptions } from './resolved-options.ts';

/**
 * The password of a node without a secret, as one process knows it. All processes that share a data directory use the
 * same password. It is part of the process's URL, so it never changes once the process has chosen it.
 */
export class GeneratedPassword {
  /** Undefined before `claim` or `adoptFrom`, and if the options ask for no generated password. */
  value: string | undefined;
  readonly #config: ResolvedOptions;
  readonly #logger: Logger;
  readonly #candidate: string;
  #hasExplained = false;

  /** `candidate` is used unless the data directory already has a password. */
  constructor(config: ResolvedOptions, logger: Logger, candidate: string = generatePassword()) {
    this.#config = config;
    this.#logger = logger;
    this.#candidate = candidate;
  }

  /** Chooses the password, and stores it in the data directory if there is one. Never rejects. */
  async claim(dataDir: string | undefined): Promise<string | undefined> {
    if (!this.#config.generatesPassword) return undefined;
    const candidate = this.value ?? this.#candidate;
    const onFailure = (err: Error): string => {
      this.#logger.warn({ err }, `cannot save the generated password in ${dataDir}, so it changes at the next start`);
      return candidate;
    };
    const stored = dataDir === undefined ? candidate : await claimPassword(dataDir, candidate).catch(onFailure);
    this.value ??= stored;
    return this.value;
  }

  /** Chooses the password of the process that hosts the node. Returns false if that process does not respond. */
  async adoptFrom({ passwordPort, questions }: Owner): Promise<boolean> {
    if (!this.#config.generatesPassword || this.value !== undefined || !passwordPort) return true;
    // Ask the host, because it may have failed to save its password.
    this.value = await askAt(questions, 'password').catch(() => undefined);
    return this.value !== undefined;
  }

  /** Explains the first rejection of a client, because the client's own error cannot mention the remedies. */
  explainRejection(): void {
    if (this.value === undefined || this.#hasExplained) return;
    this.#hasExplained = true;
    const [remedy, off] =
      this.#config.entryPoint === 'dcache run'
        ? ["connect with REDIS_URL or REDIS_PASSWORD, or pass it with --env 'NAME={password}'", '=false']
        : ['connect with redis.url or redis.password', ': false'];
    this.#logger.warn(
      {},
      `rejected a client that did not send this node's generated password; ${remedy}. ` +
        `To let every user of this machine access the data instead, set ${settingName('require-password')}${off}`,
    );
  }
}
