import { cacheLife, cacheTag } from 'next/cache';
import { connection } from 'next/server';
import { Suspense } from 'react';

/** Rendered once, and returned by all servers until the tag is revalidated. */
async function Prices() {
  'use cache';
  cacheTag('prices');
  cacheLife('hours');
  return <p>{`Prices of ${new Date().toISOString()}, by process ${process.pid}`}</p>;
}

async function Page() {
  await connection();
  return <Prices />;
}

export default function Home() {
  return (
    <Suspense fallback={<p>Loading</p>}>
      <Page />
    </Suspense>
  );
}
