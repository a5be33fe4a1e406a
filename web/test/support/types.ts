// Writes src/api/schema.d.ts from the /openapi.json of a node that runs the tested binary.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import generate, { astToString, COMMENT_HEADER, type OpenAPI3 } from 'openapi-typescript';
import { WEB } from './env.ts';
import { TernNode } from './node.ts';

const node = await TernNode.prepare('n1');
try {
  await node.start();
  const types = await generate(await node.call<OpenAPI3>('GET', '/openapi.json'));
  await writeFile(join(WEB, 'src/api/schema.d.ts'), COMMENT_HEADER + astToString(types));
} finally {
  node.discard();
}
