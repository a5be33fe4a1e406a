// Command lines of Mosquitto's clients that read events and queue a downlink.
import { api } from '../api/client.ts';
import { root } from '../api/connection.ts';
import { useQuery } from '../api/useQuery.ts';
import { Example } from '../manage/parts.tsx';
import { quote } from '../text/command.ts';
import { Loaded } from '../ui/index.ts';

const DOWNLINK = '{"fPort":10,"confirmed":false,"data":"AQI="}';

interface Props {
  /** The filter that matches the events. */
  topic: string;
  canPublish: boolean;
  name?: string;
  password?: string;
}

export function ClientExamples({ topic, canPublish, name, password }: Props) {
  const node = useQuery((signal) => api.GET('/api/v1/node', { signal }), [], {
    everyMs: Number.POSITIVE_INFINITY,
  });
  const application = topic.split('/')[1]?.replace('+', '') || 'APPLICATION_ID';
  const down = `application/${application}/device/DEV_EUI/command/down`;
  const line = (program: string, port: number, rest: string[]) => {
    const host = root.hostname.replace(/^\[|\]$/g, '');
    const login = ['-u', name || 'ACCOUNT', '-P', password || 'PASSWORD'];
    return [program, '-h', host, '-p', `${port}`, ...login, '-q', '1', ...rest]
      .map(quote)
      .join(' ');
  };
  return (
    <Loaded query={node}>
      {({ listen: { mqttPort } }) => (
        <>
          <Example title="Subscribe" text={line('mosquitto_sub', mqttPort, ['-v', '-t', topic])} />
          {canPublish && (
            <Example
              title="Queue a downlink"
              text={line('mosquitto_pub', mqttPort, ['-t', down, '-m', DOWNLINK])}
            />
          )}
        </>
      )}
    </Loaded>
  );
}
