// A webhook on loopback, which remembers what it has taken.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';

export interface Posted {
  fCnt?: number;
  object?: unknown;
}

/** `statusOf` decides the answer to each event. The server ends with the process. */
export async function startWebhook(statusOf: (event: Posted) => number = () => 200, delayMs = 0) {
  const taken: Posted[] = [];
  const server = createServer(async (request, response) => {
    const event = (await json(request)) as Posted;
    await delay(delayMs, undefined, { ref: false });
    const status = statusOf(event);
    if (status === 200) taken.push(event);
    response.writeHead(status, { connection: 'close' }).end();
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  server.unref();
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, taken };
}
