// Takes one file, dropped anywhere on the page or chosen in the browser's dialog.
import { FileUp } from 'lucide-preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Button, Empty } from '../ui/index.ts';

/** Calls `onFiles` for a drop, and returns whether files are being dragged over the page. */
export function useDrop(onFiles: (files: File[]) => void): boolean {
  const [isOver, setOver] = useState(false);
  const latest = useRef(onFiles);
  latest.current = onFiles;
  // Not `useEffect`, which runs only after the place for the file can be seen.
  useLayoutEffect(() => {
    const abort = new AbortController();
    const onDrag = (event: DragEvent) => {
      if (!event.dataTransfer?.types.includes('Files')) return;
      // Otherwise the browser leaves the page to show the file.
      event.preventDefault();
      setOver(event.type === 'dragover');
      if (event.type === 'drop') latest.current([...event.dataTransfer.files]);
    };
    for (const type of ['dragover', 'dragleave', 'drop'] as const) {
      document.addEventListener(type, onDrag, { signal: abort.signal });
    }
    return () => abort.abort();
  }, []);
  return isOver;
}

export function DropZone(props: { isOver: boolean; onFiles: (files: File[]) => void }) {
  const input = useRef<HTMLInputElement>(null);
  const choose = (
    <Button kind="primary" onClick={() => input.current?.click()}>
      Choose a file
    </Button>
  );
  return (
    <div class="drop-zone" data-over={props.isOver}>
      <Empty icon={FileUp} title="Drop a list of devices here" action={choose}>
        CSV, Excel (xlsx) or JSON, up to 64 MiB and 200,000 devices. You see what it would change
        before anything is written.
      </Empty>
      <input
        ref={input}
        type="file"
        hidden
        onChange={({ currentTarget }) => {
          props.onFiles([...(currentTarget.files ?? [])]);
          currentTarget.value = '';
        }}
      />
    </div>
  );
}
