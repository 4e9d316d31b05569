/** Helm and the schemas of Kubernetes, for the tests of deploy/. No command here reaches a cluster or a registry. */
import { execFileSync, spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';

const program = process.env['HELM'] || 'helm';

export const chart: string = fileURLToPath(new URL('../../../deploy/helm/dcache', import.meta.url));

/** The reason to skip a test. A program that `HELM` names must work. */
export const noHelm: string | false =
  !process.env['HELM'] && spawnSync(program, ['version']).status !== 0 && 'there is no helm';

export function helm(command: 'lint' | 'template' | 'package', ...args: string[]): string {
  return execFileSync(program, [command, ...args], { encoding: 'utf8', stdio: 'pipe' });
}

// biome-ignore lint/suspicious/noExplicitAny: tests read any field of a manifest.
type Manifest = { readonly apiVersion: string; readonly kind: string } & Record<'metadata' | 'spec' | 'data', any>;

export function objectsOf(text: string): Manifest[] {
  return parseAllDocuments(text).map((document) => {
    if (document.errors.length > 0) throw document.errors[0];
    return document.toJS();
  });
}

/** A class of kubernetes-models. Its schema is generated from the API of Kubernetes. */
type Model = new (document: object) => { validate(): void };

/** Throws an error that names the wrong field. */
export async function validate(document: { readonly apiVersion: string; readonly kind: string }): Promise<void> {
  const { apiVersion, kind, ...rest } = document;
  const models = (await import(`kubernetes-models/${apiVersion}/${kind}`)) as Record<string, Model>;
  new models[kind]!(rest).validate();
}
