// The frame around the views of the broker. Only an administrator of the server has all four.
import type { ComponentChildren } from 'preact';
import { address } from '../app/router.ts';
import { isAdmin } from '../app/session.ts';
import { Name, Notice, Page, Tabs } from '../ui/index.ts';

const TABS = [
  ['/mqtt', 'Accounts'],
  ['/mqtt/clients', 'Clients'],
  ['/mqtt/sessions', 'Sessions'],
  ['/mqtt/routes', 'Routes'],
] as const;

export function MqttPage(props: { actions?: ComponentChildren; children: ComponentChildren }) {
  const tabs = TABS.map(([path, label]) => {
    return { label, href: `#${path}`, isCurrent: path === address.value.path };
  });
  return (
    <Page
      title="MQTT"
      subtitle="The built-in broker. A client can connect to any node."
      actions={props.actions}
    >
      {isAdmin.value && <Tabs tabs={tabs} />}
      {props.children}
    </Page>
  );
}

/** Names the nodes that are missing from an answer. The children say what follows from that. */
export function NoAnswer(props: { nodes: string[] | undefined; children: ComponentChildren }) {
  if (!props.nodes?.length) return null;
  return (
    <Notice tone="warning" title={<Name value={`No answer from ${props.nodes.join(', ')}`} />}>
      {props.children}
    </Notice>
  );
}

/** Topic filters or rules, one a line. */
export function Lines({ lines, max }: { lines: readonly string[]; max: number }) {
  return (
    <div>
      {lines.slice(0, max).map((line, index) => (
        <div key={index} class="mono name">
          {line}
        </div>
      ))}
      {lines.length > max && <span class="muted small">and {lines.length - max} more</span>}
    </div>
  );
}
