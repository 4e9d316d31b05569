import { revalidateTag } from 'next/cache';

/** POST /revalidate renders the prices again, on all servers. */
export async function POST() {
  revalidateTag('prices', { expire: 0 });
  return new Response(undefined, { status: 204 });
}
