// A button that downloads a part of the history as a CSV file.
import { Download as DownloadIcon } from 'lucide-preact';
import { ApiError, saveFile, toApiError } from '../api/client.ts';
import { useAction } from '../api/useAction.ts';
import { count, number } from '../text/format.ts';
import { Button, toast } from '../ui/index.ts';

interface Props {
  /** The file's name, without its ending. */
  name: string;
  read: () => Promise<Response>;
  /** The number of rows at which `read` stops, if it does. */
  rowsMax?: number;
}

async function download({ name, read, rowsMax }: Props): Promise<void> {
  const response = await read();
  const content = await response.blob().catch(() => {
    throw new ApiError(0, 'the download broke off, and no file was saved');
  });
  const file = `${name.replace(/[^\w.-]+/g, '-')}.csv`;
  saveFile(file, content);
  const rows = (await content.text()).trimEnd().split('\n').length - 1;
  const isCut = rows === rowsMax;
  const has = isCut ? `only the newest ${number(rows)} rows` : count(rows, 'row');
  const doubt = response.headers.has('x-stale') ? ' A node has not answered.' : '';
  toast(`The file ${file} has ${has}.${doubt}`, isCut || doubt ? 'bad' : 'good');
}

export function Download(props: Props) {
  const { run, isBusy } = useAction(() =>
    download(props).catch((error) => toast(toApiError(error).message, 'bad')),
  );
  return (
    <Button icon={DownloadIcon} label="Download as CSV" isBusy={isBusy} onClick={run}>
      CSV
    </Button>
  );
}
