// Text that is meant to be copied: command lines, settings, secrets.
import { Check, Copy, Eye, EyeOff } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { withoutOverrides } from '../text/direction.ts';
import { Button } from './Button.tsx';
import { toast } from './Toasts.tsx';

async function copy(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text);
  // Over plain HTTP a browser has no clipboard API.
  const write = (event: ClipboardEvent) => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', write);
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', write);
  if (!isCopied) throw new Error('the browser refused');
}

export function CopyButton({ text, what }: { text: string; what: string }) {
  const [isCopied, setCopied] = useState(false);
  const onClick = () =>
    copy(text).then(
      () => {
        setCopied(true);
        setTimeout(() => setCopied(false), 1_500);
      },
      () => toast('The browser does not let the page copy. Select the text instead.', 'bad'),
    );
  const label = isCopied ? 'Copied' : `Copy ${what}`;
  return (
    <Button kind="quiet" isSmall icon={isCopied ? Check : Copy} label={label} onClick={onClick} />
  );
}

/** Keeps a line from being broken at the hyphens of `--option`. */
function word(text: string) {
  return text.startsWith('-') ? <span class="option">{text}</span> : text;
}

/** A block of text. `what` names it, like "the settings". */
export function Code({ text, what }: { text: string; what: string }) {
  // Without a mark for what is left out, a selected command could name another object.
  const shown = withoutOverrides(text, '\ufffd');
  return (
    <div class="code">
      <pre>{shown.split(/(\S+)/).map(word)}</pre>
      <CopyButton text={text} what={what} />
    </div>
  );
}

/** The command line that does the same as a form or a button, folded away. */
export function Command({ text }: { text: string }) {
  return (
    <details class="command">
      <summary class="muted small">On the command line</summary>
      <Code text={text} what="the command" />
    </details>
  );
}

/** A key or a password, which is not in the document until it is asked for. */
export function Secret({ value, what }: { value: string; what: string }) {
  const [isShown, setShown] = useState(false);
  return (
    <span class="secret">
      <span class="hex long">{isShown ? value : '•'.repeat(16)}</span>
      <Button
        kind="quiet"
        isSmall
        icon={isShown ? EyeOff : Eye}
        label={`${isShown ? 'Hide' : 'Show'} ${what}`}
        onClick={() => setShown(!isShown)}
      />
      <CopyButton text={value} what={what} />
    </span>
  );
}
