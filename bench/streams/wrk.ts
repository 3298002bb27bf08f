/** Appends over HTTP with wrk, which takes a fraction of the CPU time of a client in Node.js. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { contentType } from './http-appender.js';

export const body = 'x'.repeat(100);

/** A script that appends to these streams in turn. It formats the requests in advance, because wrk shares the cores with the nodes. */
export function wrkScript(streams: readonly string[]): string {
  return `requests, i = {}, 0
init = function()
  for _, stream in ipairs({ ${streams.map((stream) => `"${stream}"`).join()} }) do
    table.insert(requests, wrk.format("POST", "/v1/stream/" .. stream, { ["Content-Type"] = "${contentType}" }, "${body}"))
  end
end
request = function()
  i = i % #requests + 1
  return requests[i]
end`;
}

export interface WrkResult {
  readonly appends: number;
  readonly perSecond: number;
}

export async function runWrk(
  origin: string,
  scriptFile: string,
  connections: number,
  seconds: number,
): Promise<WrkResult> {
  const args = ['-t1', `-c${connections}`, `-d${Math.ceil(seconds)}s`, '-s', scriptFile, origin];
  const { stdout } = await promisify(execFile)('wrk', args);
  const appends = /(\d+) requests in/.exec(stdout)?.[1];
  const rate = /Requests\/sec:\s+([\d.]+)/.exec(stdout)?.[1];
  if (appends === undefined || rate === undefined || stdout.includes('Non-2xx'))
    throw new Error(`wrk failed: ${stdout}`);
  return { appends: Number(appends), perSecond: Number(rate) };
}
