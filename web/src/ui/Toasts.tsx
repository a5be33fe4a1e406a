// Short messages that confirm an action. A failure stays until it is closed.
import { signal } from '@preact/signals';
import { X } from 'lucide-preact';
import { sentence } from '../text/format.ts';
import { Button } from './Button.tsx';
import { TONE_ICONS } from './feedback.tsx';

const SHOWN_MS = 5_000;
const TOASTS_MAX = 3;

interface Toast {
  id: number;
  text: string;
  tone: 'good' | 'bad';
}

const toasts = signal<readonly Toast[]>([]);
let lastId = 0;

function close(id: number): void {
  toasts.value = toasts.value.filter((one) => one.id !== id);
}

export function toast(text: string, tone: Toast['tone'] = 'good'): void {
  const id = ++lastId;
  toasts.value = [...toasts.value, { id, text, tone }].slice(-TOASTS_MAX);
  if (tone === 'good') setTimeout(() => close(id), SHOWN_MS);
}

export function Toasts() {
  return (
    <div class="toasts" role="status">
      {toasts.value.map(({ id, text, tone }) => {
        const Icon = TONE_ICONS[tone];
        return (
          <div key={id} class={`toast tone-${tone}`}>
            <Icon size={18} aria-hidden="true" />
            <span class="name">{tone === 'bad' ? sentence(text) : text}</span>
            <Button kind="quiet" isSmall icon={X} label="Dismiss" onClick={() => close(id)} />
          </div>
        );
      })}
    </div>
  );
}
