// Who hears whom, and where each member stands in the picture. No DOM.
import type { Cluster, Member } from './verdict.ts';

export const WIDTH = 480;
export const HEIGHT = 290;
/** Between the two sides of a split. */
const GAP = 36;

/** `half`: only one of the two hears the other. `unknown`: neither has reported. */
export type LinkState = 'up' | 'half' | 'down' | 'unknown';

export interface Place {
  member: Member;
  label: string;
  x: number;
  y: number;
  /** Whether the label stands above the circle, away from the links. */
  isLabelAbove: boolean;
}

export interface Link {
  from: Place;
  to: Place;
  state: LinkState;
}

export interface Side {
  members: Member[];
  left: number;
  width: number;
}

function linkState(one: Member, other: Member): LinkState {
  const said = [one.report?.hears.includes(other.name), other.report?.hears.includes(one.name)];
  if (said.includes(true)) return said.includes(false) ? 'half' : 'up';
  return said.includes(false) ? 'down' : 'unknown';
}

/** The part of each name that tells it from the others: `n1` of `n1@a`, or `a` of `tern@a`. */
function labels(members: readonly Member[]): string[] {
  const parts = [0, 1].map((part) => members.map(({ name }) => name.split('@')[part] ?? name));
  const unique = parts.find((texts) => new Set(texts).size === members.length);
  const texts = unique ?? members.map(({ name }) => name);
  return texts.map((text) => (text.length > 16 ? `${text.slice(0, 7)}…${text.slice(-8)}` : text));
}

/** Places the members of one side on an ellipse. In a split, two stand above each other. */
function position(index: number, { members, left, width }: Side): [x: number, y: number] {
  const isSplit = width < WIDTH;
  const [middleX, middleY] = [left + width / 2, HEIGHT / 2 + (isSplit ? 10 : 0)];
  if (members.length === 1) return [middleX, middleY - 14];
  const first = members.length === 2 && !isSplit ? Math.PI : -Math.PI / 2;
  const angle = first + (2 * Math.PI * index) / members.length;
  // An odd polygon is lower at the top than at the bottom.
  const depth = members.length % 2 === 1 ? Math.cos(Math.PI / members.length) : 1;
  const radiusY = (isSplit ? 120 : 156) / (1 + depth);
  const y = middleY + radiusY * (Math.sin(angle) + (1 - depth) / 2);
  return [middleX + Math.min(width * 0.3, 130) * Math.cos(angle), y];
}

export function topology(cluster: Cluster): { sides: Side[]; places: Place[]; links: Link[] } {
  const { members } = cluster;
  const isHeard = (member: Member) =>
    member.running || members.some((other) => other.report?.hears.includes(member.name));
  const groups = [members.filter(isHeard), members.filter((member) => !isHeard(member))];
  const filled = groups.filter((group) => group.length > 0);
  const width = filled.length > 1 ? (WIDTH - GAP) / 2 : WIDTH;
  const sides = filled.map((group, at) => ({ members: group, left: at * (width + GAP), width }));
  const texts = labels(members);
  const places = members.flatMap((member, at) =>
    sides
      .filter((side) => side.members.includes(member))
      .map((side) => {
        const [x, y] = position(side.members.indexOf(member), side);
        const isLabelAbove = side.members.length > 1 && y < HEIGHT / 2 - 1;
        return { member, label: texts[at] ?? member.name, x, y, isLabelAbove };
      }),
  );
  const links = places.flatMap((from, at) =>
    places.slice(at + 1).map((to) => ({ from, to, state: linkState(from.member, to.member) })),
  );
  return { sides, places, links };
}

/** The picture in words. */
export function describe(links: readonly Link[]): string {
  const broken = links.filter(({ state }) => state === 'down' || state === 'half');
  if (links.length === 0) return 'One node.';
  if (broken.length > 0) {
    const pairs = broken.map(({ from, to }) => `${from.label} and ${to.label}`);
    return `No contact between ${pairs.join(', ')}.`;
  }
  const isComplete = links.every(({ state }) => state === 'up');
  return isComplete ? 'All nodes reach each other.' : 'No link is known to be broken.';
}
