// Draws who hears whom. When members fall silent, they move to a side of their own.
import { Crown, Eye, Server, ServerOff } from 'lucide-preact';
import { role, state } from './status.tsx';
import {
  describe,
  HEIGHT,
  type Link,
  type LinkState,
  type Place,
  type Side,
  topology,
  WIDTH,
} from './topology.ts';
import type { Cluster } from './verdict.ts';

const LEGEND: [LinkState, string][] = [
  ['up', 'Connected'],
  ['half', 'One way only'],
  ['down', 'No contact'],
  ['unknown', 'Not known from here'],
];

function Node({ place, isHere }: { place: Place; isHere: boolean }) {
  const { member, label, x, y, isLabelAbove } = place;
  const [tone, text] = state(member);
  const Running = member.leads ? Crown : member.witness ? Eye : Server;
  const Icon = member.running ? Running : ServerOff;
  const note = [text === 'Ready' ? role(member) : text, isHere && 'this node'].filter(Boolean);
  const top = isLabelAbove ? -47 : 44;
  return (
    <g class={`cluster-node tone-${tone}`} transform={`translate(${x} ${y})`}>
      <title>{member.name}</title>
      <circle r={23} />
      <g transform="translate(-10 -10)">
        <Icon size={20} aria-hidden="true" />
      </g>
      <text class="cluster-node-name" y={top}>
        {label}
      </text>
      <text y={top + 15}>{note.join(' · ')}</text>
    </g>
  );
}

function Line({ link: { from, to, state } }: { link: Link }) {
  return <path class={`cluster-link ${state}`} d={`M${from.x} ${from.y}L${to.x} ${to.y}`} />;
}

function Region({ side, title, tone }: { side: Side; title: string; tone: string }) {
  return (
    <g class={`cluster-side tone-${tone}`}>
      <rect x={side.left + 1} y={1} width={side.width - 2} height={HEIGHT - 2} rx={12} />
      <text x={side.left + 14} y={22}>
        {title}
      </text>
    </g>
  );
}

export function Picture({ cluster }: { cluster: Cluster }) {
  const { sides, places, links } = topology(cluster);
  const [near, far] = sides;
  const shown = LEGEND.filter(([kind]) => links.some((link) => link.state === kind));
  return (
    <figure class="cluster-picture">
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={describe(links)}>
        {near && far && (
          <g>
            <Region
              side={near}
              title={cluster.quorum ? 'Majority' : 'No majority'}
              tone={cluster.quorum ? 'good' : 'warning'}
            />
            <Region side={far} title="Stopped or cut off" tone="bad" />
          </g>
        )}
        <g>
          {links.map((link) => (
            <Line key={`${link.from.member.nodeId} ${link.to.member.nodeId}`} link={link} />
          ))}
        </g>
        <g>
          {places.map((place) => (
            <Node
              key={place.member.nodeId}
              place={place}
              isHere={place.member.nodeId === cluster.nodeId}
            />
          ))}
        </g>
      </svg>
      <figcaption class="row muted small">
        {shown.map(([kind, text]) => (
          <span key={kind} class="row tight">
            <svg width={26} height={6} aria-hidden="true">
              <path class={`cluster-link ${kind}`} d="M1 3H25" />
            </svg>
            {text}
          </span>
        ))}
      </figcaption>
    </figure>
  );
}
