// Works with the page's dialogs, and runs the command lines that they show in a real shell.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import type { Locator, Page } from 'playwright-core';
import { BINARY, plainEnvironment } from './support/env.ts';
import type { TernNode } from './support/index.ts';

export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole('button', { name, exact: true });
}

export function field(within: Page | Locator, label: string): Locator {
  return within.getByLabel(label, { exact: true });
}

/** Follows a link of the navigation or of the view. */
export function follow(page: Page, name: string, within: 'banner' | 'main' = 'main') {
  return page.getByRole(within).getByRole('link', { name, exact: true }).click();
}

export function heading(page: Page, name: string): Promise<void> {
  return page.getByRole('heading', { name, exact: true, level: 1 }).waitFor();
}

/** Opens the dialog of an action, which must have its command line. */
export async function openDialog(page: Page, name: string): Promise<Locator> {
  await button(page, name).click();
  const dialog = page.getByRole('dialog');
  await hasCommand(dialog, /\b(tern|curl) /);
  return dialog;
}

/** Waits for a command line, which may be folded away. */
export function hasCommand(within: Page | Locator, hasText: string | RegExp): Promise<void> {
  return within.locator('.command pre').filter({ hasText }).waitFor({ state: 'attached' });
}

/** Presses a dialog's button, and waits until the dialog has closed. */
export async function finish(dialog: Locator, name: string): Promise<void> {
  await button(dialog, name).click();
  await dialog.waitFor({ state: 'detached' });
}

export async function commandIn(dialog: Locator): Promise<string> {
  return (await dialog.locator('form .command pre').textContent()) ?? '';
}

/** The text of the block with the caption `name`. */
export async function figure(within: Page | Locator, name: string): Promise<string> {
  return (
    (await within.getByRole('figure', { name, exact: true }).locator('pre').textContent()) ?? ''
  );
}

/** Runs a line as somebody who pastes it on the node's machine would. Returns its output. */
export async function paste(node: TernNode, line: string, token?: string): Promise<string> {
  const PATH = `${dirname(BINARY)}:${process.env.PATH}`;
  const env = { ...plainEnvironment(), PATH, TERN_DATA: node.data, no_proxy: '127.0.0.1' };
  const options = { env: token ? { ...env, TERN_TOKEN: token } : env };
  return (await promisify(execFile)('bash', ['--norc', '-c', line], options)).stdout;
}

/** Runs the dialog's command in place of pressing its button. */
export async function runInstead(node: TernNode, dialog: Locator, start: string, token?: string) {
  const line = await commandIn(dialog);
  assert.ok(line.startsWith(start), line);
  const output = await paste(node, line, token);
  await finish(dialog, 'Cancel');
  return output;
}
