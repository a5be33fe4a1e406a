// Modal dialogs. The browser's own element keeps the focus inside, and Escape closes it.
import { X } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { withoutOverrides } from '../text/direction.ts';
import { Button } from './Button.tsx';
import { Form } from './Form.tsx';
import { TextField } from './fields.tsx';

interface Props {
  title: string;
  /** Without it the dialog cannot be dismissed. */
  onClose?: () => void;
  isWide?: boolean;
  children: ComponentChildren;
}

/** Open for as long as it is rendered. */
export function Dialog({ title, onClose, isWide, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current?.showModal();
    return () => {
      // While the dialog is open, nothing outside it takes the focus.
      if (opener instanceof HTMLElement) setTimeout(() => opener.isConnected && opener.focus());
    };
  }, []);
  const closed = () => {
    if (onClose) onClose();
    else if (dialog.current?.isConnected) dialog.current.showModal();
  };
  return (
    <dialog ref={dialog} class={isWide ? 'wide' : undefined} aria-labelledby={id} onClose={closed}>
      <div class="dialog-body stack">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
      {onClose && (
        <span class="dialog-close">
          <Button kind="quiet" icon={X} label="Close" onClick={onClose} />
        </span>
      )}
    </dialog>
  );
}

interface ConfirmProps {
  title: string;
  /** The button's text: the verb, not "OK". */
  confirm: string;
  command?: string;
  /** What the user must type first, for a loss that cannot be undone. */
  typed?: string;
  isDangerous?: boolean;
  isDisabled?: boolean;
  /** Makes the change. If it throws, the dialog stays and shows why. */
  onConfirm: () => Promise<unknown>;
  onClose: () => void;
  /** What follows from the change. */
  children: ComponentChildren;
}

const asShown = (text: string) => withoutOverrides(text).trim();

export function ConfirmDialog(props: ConfirmProps) {
  const { title, typed, isDangerous = true, onClose } = props;
  const [text, setText] = useState('');
  return (
    <Dialog title={title} onClose={onClose}>
      <Form
        submit={props.confirm}
        command={props.command}
        isDangerous={isDangerous}
        isDisabled={props.isDisabled || (typed !== undefined && asShown(text) !== asShown(typed))}
        onSubmit={() => props.onConfirm().then(onClose)}
        onCancel={onClose}
      >
        {props.children}
        {typed !== undefined && (
          <TextField label={`Type “${typed}” to confirm`} value={text} onChange={setText} />
        )}
      </Form>
    </Dialog>
  );
}
