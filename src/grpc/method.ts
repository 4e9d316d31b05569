/** A gRPC method. Compatible with `MethodDefinition` in grpc-js, which generated services and libraries use. */
export interface Method {
  /** `/package.Service/Method`. */
  readonly path: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  // biome-ignore lint/suspicious/noExplicitAny: each method has message types of its own.
  readonly requestDeserialize: (bytes: Buffer) => any;
  // biome-ignore lint/suspicious/noExplicitAny: each method has message types of its own.
  readonly responseSerialize: (message: any) => Buffer;
}
