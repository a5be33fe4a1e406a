// The guide's steps from bytes to values, and from there to the user's own system.
import type { Schema } from '../api/client.ts';
import { CodecEditor } from '../codecs/CodecEditor.tsx';
import { Integrations } from '../integrations/Integrations.tsx';
import { useDialog } from '../manage/parts.tsx';
import { useApplication, useProfile } from '../manage/queries.ts';
import { Loaded } from '../ui/index.ts';
import { Measurements } from '../values/Measurements.tsx';
import { Waiting } from './steps.tsx';

type Device = Schema<'DeviceSummary'>;

export function CodecStep({ device }: { device: Device }) {
  const [dialog, open] = useDialog();
  return (
    <Loaded query={useProfile(device.deviceProfileId)}>
      {(details) => (
        <>
          <p>
            A payload codec turns the bytes into values like 21.5 °C. Paste the decoder from the
            device’s vendor, or choose Cayenne LPP if the data sheet names it.
          </p>
          <CodecEditor details={details} />
          {details.deviceProfile.payloadCodecRuntime !== 'NONE' && device.values.length === 0 && (
            <Waiting>The values appear with the next uplink.</Waiting>
          )}
          <Measurements profile={details.deviceProfile} open={open} />
          {dialog}
        </>
      )}
    </Loaded>
  );
}

export function TargetStep({ device }: { device: Device }) {
  const [dialog, open] = useDialog();
  return (
    <Loaded query={useApplication(device.applicationId)}>
      {({ application }) => (
        <>
          <p>Tern can post each reading to a webhook, or write it to a database or a broker.</p>
          <Integrations application={application} open={open} />
          {dialog}
        </>
      )}
    </Loaded>
  );
}
