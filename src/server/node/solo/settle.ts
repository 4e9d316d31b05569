/**
 * Number of idle event loop turns to wait for. A client may write in its next turn, and the server may take two more to
 * run the command.
 */
const quietTurns = 5;
/** Maximum number of turns to wait, in case a client never goes quiet. */
const maxTurns = 500;

/**
 * Resolves when `activity` has not changed for several event loop turns. Loopback delivery is immediate, so by then the
 * server has run everything that this process's clients have sent.
 */
export async function settle(activity: () => number): Promise<void> {
  let lastActivity = activity();
  for (let turn = 0, idleTurns = 0; idleTurns < quietTurns && turn < maxTurns; turn++) {
    await new Promise((resolve) => setImmediate(resolve));
    const currentActivity = activity();
    idleTurns = currentActivity === lastActivity ? idleTurns + 1 : 0;
    lastActivity = currentActivity;
  }
}
