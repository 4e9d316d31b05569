import { refuseBrokenRequest } from './broken-request.ts';
import { HttpFastPath } from './fast-path.ts';
import type { HttpFastPathOptions } from './fast-path-connection.ts';
import { HttpGetFastPath, type ValueViews } from './get-fast-path.ts';
import { keepAliveEndingOf } from './responses.ts';
import type { HttpService, HttpServiceOptions } from './service.ts';
import { HttpSetFastPath } from './set-fast-path.ts';

/**
 * The options of `createFastPath`. The plain path is the fast path, which serves simple requests without `node:http`.
 */
export interface PlainPathOptions
  extends HttpServiceOptions,
    Pick<HttpFastPathOptions, 'resources' | 'idleMs' | 'transferSocket' | 'shouldServe'> {
  /** Gives reads direct access to the store. If undefined, all reads go through the `HttpService`. */
  readonly views?: ValueViews | undefined;
}

/** Assembles the HTTP fast path, for the main thread or an I/O thread. */
export function createFastPath(service: HttpService, options: PlainPathOptions): HttpFastPath {
  const { views, idleMs } = options;
  const { maxKeyBytes, maxValueBytes } = options.limits;
  // Percent-encoding can turn each byte of a key into three characters.
  const maxTargetBytes = maxKeyBytes * 3;
  return new HttpFastPath({
    ...options,
    gets: views && new HttpGetFastPath({ ...options, views, ending: keepAliveEndingOf(idleMs), maxKeyBytes }),
    sets: new HttpSetFastPath({ ...options, service }),
    serve: (exchange) => service.serve(exchange),
    rejectTruncated: (socket) => refuseBrokenRequest(new Error('the request is incomplete'), socket, maxTargetBytes),
    maxBodyBytes: maxValueBytes,
  });
}
