/** A data source whose queries the test answers. */
export class Source {
  readonly calls: { resolve(value: string): void; reject(error: Error): void }[] = [];
  readonly load = (): Promise<string> => new Promise((resolve, reject) => void this.calls.push({ resolve, reject }));
}
