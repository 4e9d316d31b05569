/** The user's token, and the requests that send it. */
import { byId, setText } from './dom.js';

/** Request timeout, after which the page shows that the node is not responding. */
const timeoutMs = 4_000;
const storageKey = 'dcache-token';
/** Keeps the reason for a rejection while the page reloads. */
const reasonKey = 'dcache-rejection';
const tokenFragment = '#token=';
/** `fetch` throws for most other characters, and no token contains any. */
const tokenPattern = /^[!-~]+$/;

// `dcache-client ui` passes an embedded node's generated password in the fragment.
if (location.hash.startsWith(tokenFragment)) {
  sessionStorage.setItem(storageKey, location.hash.slice(tokenFragment.length));
  history.replaceState(null, '', location.pathname);
}
// In a tab that already shows the page, that link changes only the fragment.
addEventListener('hashchange', () => {
  if (location.hash.startsWith(tokenFragment)) location.reload();
});

export const hasToken = () => sessionStorage.getItem(storageKey) !== null;

/** The node's own paths are resolved relative to this file, which an application may serve under another path. */
export async function fetchFromNode(path, options = {}) {
  const authorization = hasToken() ? { authorization: `Bearer ${sessionStorage.getItem(storageKey)}` } : {};
  try {
    return await fetch(path.startsWith('/-/') ? new URL(path.slice('/-/'.length), import.meta.url) : path, {
      signal: AbortSignal.timeout(timeoutMs),
      cache: 'no-store',
      // With the page's `no-referrer` policy, a browser may send `Origin: null` with a POST.
      referrerPolicy: 'same-origin',
      ...options,
      headers: { ...options.headers, ...authorization },
    });
  } catch (cause) {
    throw new Error('The node did not respond.', { cause });
  }
}

/** Shows the form with the reason why the node has rejected the token, and forgets that token. */
export function askForToken(reason) {
  if (hasToken()) sessionStorage.setItem(reasonKey, reason);
  setText('login-error', sessionStorage.getItem(reasonKey) ?? '');
  sessionStorage.removeItem(storageKey);
  byId('login').hidden = false;
  byId('user').hidden = true;
  byId('token').focus();
}

export function showUser({ name, role }) {
  sessionStorage.removeItem(reasonKey);
  byId('login').hidden = true;
  byId('user').hidden = !hasToken();
  setText('user-name', `${name} (${role})`);
}

/** Calls `listener` when the user has entered a token. */
export function onToken(listener) {
  byId('login').addEventListener('submit', (event) => {
    event.preventDefault();
    const token = byId('token').value.trim();
    byId('token').value = '';
    const isValid = tokenPattern.test(token);
    setText(
      'login-error',
      isValid ? '' : 'A password or token has only visible ASCII characters. Paste it without quotes or spaces.',
    );
    if (!isValid) return;
    sessionStorage.setItem(storageKey, token);
    listener();
  });
}

// Reloading removes everything that the token has shown.
byId('sign-out').addEventListener('click', () => {
  sessionStorage.removeItem(storageKey);
  location.reload();
});

// A link cannot send the token, so the page fetches its target.
for (const link of byId('raw').children)
  link.addEventListener('click', async (event) => {
    if (!hasToken()) return;
    event.preventDefault();
    const text = await fetchFromNode(link.href).then((response) => response.text(), String);
    location.assign(URL.createObjectURL(new Blob([text], { type: 'text/plain;charset=utf-8' })));
  });
