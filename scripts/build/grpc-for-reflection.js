// Replaces grpc-js in the bundles. Only @grpc/reflection imports it, and uses these two exports of its half a megabyte.

export const status = { UNKNOWN: 2, NOT_FOUND: 5, UNIMPLEMENTED: 12 };

/** Turns the name `a.b.C` into the path `a.b.C.service` of nested objects. */
export function loadPackageDefinition(definitions) {
  const root = {};
  for (const [name, definition] of Object.entries(definitions)) {
    let parent = root;
    for (const part of name.split('.')) parent = parent[part] ??= {};
    parent.service = definition;
  }
  return root;
}
