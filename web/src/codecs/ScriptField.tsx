// The field of a script. It loads CodeMirror, and is a text area if that cannot be loaded.
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Button, Code, Name, TextField } from '../ui/index.ts';
import type { ScriptError } from './codec.ts';
import type { Editor } from './codemirror.ts';
import './codecs.css';

interface Props {
  label: string;
  value: string;
  /** Without it, the script can only be read. */
  onChange?: (text: string) => void;
  error?: ScriptError | undefined;
}

function useEditor(props: Props) {
  const host = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  latest.current = props;
  const [editor, setEditor] = useState<Editor>();
  const [hasFailed, setFailed] = useState(false);
  const [syntaxLine, onChecked] = useState<number>();
  useEffect(() => {
    let made: Editor | undefined;
    const load = async () => {
      const { createEditor } = await import('./codemirror.ts');
      if (!host.current) return;
      made = createEditor(host.current, {
        label: latest.current.label,
        text: latest.current.value,
        isReadOnly: !latest.current.onChange,
        onChange: (text) => latest.current.onChange?.(text),
        onChecked,
      });
      setEditor(made);
    };
    // The node may be down, or upgraded and without this version of the chunk.
    load().catch(() => setFailed(true));
    return () => made?.destroy();
  }, []);
  return { host, editor, hasFailed, syntaxLine };
}

export function ScriptField(props: Props) {
  const { label, value, onChange } = props;
  const { host, editor, hasFailed, syntaxLine } = useEditor(props);
  const error = props.error?.script === value ? props.error : undefined;
  useLayoutEffect(() => editor?.setText(value), [editor, value]);
  useLayoutEffect(() => editor?.setError(error), [editor, error]);
  if (hasFailed) {
    if (!onChange) return <Code text={value} what="the script" />;
    const hint = 'The editor could not be loaded. Reload the page to try again.';
    return <TextField {...{ label, value, hint, onChange }} rows={18} isCode />;
  }
  const line = error?.line ?? syntaxLine;
  return (
    <div class="field">
      <span class="script-label">{label}</span>
      <div ref={host} class="script" dir="ltr" aria-busy={!editor} />
      <div class="row script-error" aria-live="polite">
        {line && (
          <>
            <Button isSmall onClick={() => editor?.goToLine(line)}>{`Go to line ${line}`}</Button>
            <span class="field-error">
              <Name value={error?.message ?? 'Syntax error'} />
            </span>
          </>
        )}
      </div>
    </div>
  );
}
