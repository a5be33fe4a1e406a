// Drains or removes a member, after showing what the server says will follow.
import { api, call } from '../api/client.ts';
import { useQuery } from '../api/useQuery.ts';
import { tern } from '../text/command.ts';
import { ConfirmDialog, Loaded, Notice, toast } from '../ui/index.ts';
import type { Member } from './verdict.ts';

const PREVIEW_EVERY_MS = 2_000;

export type MemberAction = 'drain' | 'remove';

/** The path parameter of a member. Two members can have one name while one replaces the other. */
export function pathOf(member: Member) {
  return { path: { member: String(member.nodeId) } };
}

export async function perform(action: MemberAction, member: Member): Promise<void> {
  if (action === 'drain') {
    const params = pathOf(member);
    await call(api.POST('/api/v1/cluster/members/{member}/drain', { params, body: {} }));
    return toast(`${member.name} is drained.`);
  }
  const body = { node: String(member.nodeId) };
  const { state } = await call(api.POST('/api/v1/cluster/remove', { body }));
  if (state === 'ignored') throw new Error('a node cannot remove itself');
  toast(`${member.name} ${state === 'done' ? 'was removed' : 'is being removed'}.`);
}

interface Props {
  action: MemberAction;
  member: Member;
  onConfirm: () => Promise<unknown>;
  onClose: () => void;
}

export function ActionDialog({ action, member, onConfirm, onClose }: Props) {
  const params = pathOf(member);
  const query = useQuery(
    (signal) => api.GET('/api/v1/cluster/members/{member}/preview', { params, signal }),
    [member.nodeId],
    { everyMs: PREVIEW_EVERY_MS },
  );
  const verb = action === 'drain' ? 'Drain' : 'Remove';
  return (
    <ConfirmDialog
      title={`${verb} ${member.name}?`}
      confirm={`${verb} the node`}
      command={tern(`cluster ${action}`, [member.name])}
      isDangerous={action === 'remove'}
      isDisabled={query.data?.[action].refusal !== ''}
      onConfirm={onConfirm}
      onClose={onClose}
    >
      <Loaded query={query}>
        {({ [action]: { refusal, effects, warnings } }) => (
          <>
            {refusal && (
              <Notice tone="bad" title="This is not possible now">
                {refusal}
              </Notice>
            )}
            {effects.length > 0 && (
              <ul class="cluster-effects">
                {effects.map((effect) => (
                  <li key={effect}>{effect}</li>
                ))}
              </ul>
            )}
            {warnings.map((warning) => (
              <Notice key={warning} tone="warning">
                {warning}
              </Notice>
            ))}
          </>
        )}
      </Loaded>
    </ConfirmDialog>
  );
}
