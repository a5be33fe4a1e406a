// Brings many devices from a file: takes the file, then hands it to the preview.
import { Download, FileUp, Lock } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { link } from '../app/router.ts';
import { mayChangeDevices } from '../app/session.ts';
import { mention } from '../text/command.ts';
import { size } from '../text/format.ts';
import { Button, Card, Code, Empty, Name, Notice, Page } from '../ui/index.ts';
import { DropZone, useDrop } from './DropZone.tsx';
import './import.css';
import { Preview } from './Preview.tsx';
import { FILE_BYTES_MAX } from './upload.ts';

const EXAMPLE = `dev_eui,app_key,name
70b3d57ed0001234,00112233445566778899aabbccddeeff,room-5`;

interface Taken {
  file?: File;
  error?: string;
  /** Tells two files of one name apart. */
  id?: number;
}

/** Copies the file, so that the import sends what the preview showed, even if it is saved again. */
async function take([file, ...others]: File[]): Promise<Taken> {
  if (!file) return {};
  if (others.length > 0) return { error: 'Import one file at a time.' };
  if (file.size > FILE_BYTES_MAX) {
    return {
      error: `A file has at most 64 MiB. Split it, or use the command ${mention('device import')}.`,
    };
  }
  try {
    return { file: new File([await file.arrayBuffer()], file.name), id: performance.now() };
  } catch {
    return { error: 'The browser cannot read this. Is it a folder?' };
  }
}

export function ImportPage() {
  const [{ file, error, id }, setTaken] = useState<Taken>({});
  const onFiles = (files: File[]) => void take(files).then(setTaken);
  const isOver = useDrop(onFiles);
  const page = {
    title: 'Import devices',
    parent: ['Devices', link(['devices'])] as [string, string],
  };
  if (!mayChangeDevices()) {
    return (
      <Page {...page}>
        <Empty icon={Lock} title="Only a device administrator may import devices" />
      </Page>
    );
  }
  if (file) {
    const another = () => setTaken({});
    const subtitle = (
      <>
        <Name value={file.name} />, {size(file.size)}
      </>
    );
    const actions = (
      <Button icon={FileUp} onClick={another}>
        Choose another file
      </Button>
    );
    return (
      <Page {...page} subtitle={subtitle} actions={actions}>
        <Preview key={id} file={file} onAnother={another} />
      </Page>
    );
  }
  const actions = (
    <Button icon={Download} href={link(['devices', 'export'])}>
      Export
    </Button>
  );
  return (
    <Page {...page} actions={actions}>
      {error && (
        <Notice tone="bad" isAlert>
          {error}
        </Notice>
      )}
      <DropZone isOver={isOver} onFiles={onFiles} />
      <Card title="What a file looks like">
        <p>
          Its first line names the columns. Key sheets of makers work as they are, and so do exports
          of The Things Stack and of Tern. Devices that come with their sessions need not join
          again.
        </p>
        <Code text={EXAMPLE} what="the example" />
      </Card>
    </Page>
  );
}
