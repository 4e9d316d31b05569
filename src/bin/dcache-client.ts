#!/usr/bin/env node
import { main } from '../client/cli/main.ts';

process.exitCode = await main(process.argv.slice(2));
// Re-raise the signal, because a shell aborts its loop only if the command died from a signal.
if (process.exitCode > 128) process.kill(process.pid, process.exitCode - 128);
