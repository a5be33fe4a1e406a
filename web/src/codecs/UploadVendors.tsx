// Adds the profiles and codecs in a folder of chirpstack-device-profiles.
import { Upload } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { ApiError, api, call } from '../api/client.ts';
import { regionOptions } from '../app/regions.ts';
import { isAdmin } from '../app/session.ts';
import { tern } from '../text/command.ts';
import { count, number } from '../text/format.ts';
import { Button, Dialog, Form, Name, Notice, SelectField } from '../ui/index.ts';

const FAILURES_SHOWN = 10;

interface Progress {
  added: number;
  known: number;
  left: number;
  failures: string[];
}

/** Goes on after a profile that cannot be read or added. */
async function upload(files: readonly File[], region: string, show: (now: Progress) => void) {
  const { readVendors } = await import('./vendorFiles.ts');
  const { profiles, failures } = await readVendors(files, region);
  if (profiles.length + failures.length === 0) {
    throw new Error(`this folder has no vendor’s profile for ${region}`);
  }
  const now = { added: 0, known: 0, left: profiles.length, failures };
  show({ ...now });
  for (const deviceProfile of profiles) {
    try {
      await call(api.POST('/api/device-profiles', { body: { deviceProfile } }));
      now.added += 1;
    } catch (error) {
      if (!(error instanceof ApiError) || ![400, 409].includes(error.status)) throw error;
      if (error.status === 409) now.known += 1;
      else failures.push(`${deviceProfile.name}: ${error.message}`);
    }
    now.left -= 1;
    show({ ...now });
  }
}

function Result({ progress: { added, known, left, failures } }: { progress: Progress }) {
  const done = `${count(added, 'profile')} added, ${number(known)} known already`;
  return (
    <Notice
      tone={failures.length > 0 ? 'warning' : 'info'}
      title={left > 0 ? `${done}, ${number(left)} to go` : done}
    >
      {failures.length > 0 && <p>{count(failures.length, 'was', 'were')} not imported:</p>}
      {failures.slice(0, FAILURES_SHOWN).map((why) => (
        <p key={why}>
          <Name value={why} />
        </p>
      ))}
    </Notice>
  );
}

function UploadDialog({ onClose }: { onClose: () => void }) {
  const [files, setFiles] = useState<File[]>([]);
  const [region, setRegion] = useState('');
  const [progress, setProgress] = useState<Progress>();
  return (
    <Dialog title="Upload vendors’ profiles" onClose={onClose}>
      <Form
        submit="Upload"
        command={tern('profile import', ['FOLDER'], { region: region || 'REGION' })}
        isDisabled={files.length === 0 || region === ''}
        onSubmit={() => upload(files, region, setProgress)}
      >
        <p>
          Download and unpack the project chirpstack-device-profiles. Choose its folder, or that of
          one vendor in it. All tenants can use the profiles.
        </p>
        <label class="stack tight">
          <strong>Folder</strong>
          <input
            class="input"
            type="file"
            ref={(input) => input?.setAttribute('webkitdirectory', '')}
            onChange={(event) => setFiles(Array.from(event.currentTarget.files ?? []))}
          />
        </label>
        <SelectField
          label="Region"
          options={[['', 'Choose…'], ...regionOptions()]}
          value={region}
          onChange={setRegion}
        />
        {progress && <Result progress={progress} />}
      </Form>
    </Dialog>
  );
}

export function UploadVendors() {
  const [isOpen, setOpen] = useState(false);
  if (!isAdmin.value) return null;
  return (
    <>
      <Button icon={Upload} onClick={() => setOpen(true)}>
        Upload vendors’ profiles
      </Button>
      {isOpen && <UploadDialog onClose={() => setOpen(false)} />}
    </>
  );
}
