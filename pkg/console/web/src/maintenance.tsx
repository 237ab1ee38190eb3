import { head } from './connection'
import type { Backup, MachinesHead, Operation, Upgrade } from './model'
import { Command } from './parts'
import { clock, since } from './text'

// Clusters shows the upgrades and the last backup of each cluster.
export const Clusters = () => (
  <>
    {(head.value as MachinesHead | null)?.clusters?.map(cluster => (
      <div key={cluster.name} class="clusters">
        <h2>Cluster {cluster.name}</h2>
        {cluster.upgrades?.map(upgrade => (
          <UpgradeProgress key={upgrade.title} of={upgrade} />
        ))}
        {cluster.backup && <LastBackup of={cluster.backup} />}
      </div>
    ))}
  </>
)

const UpgradeProgress = ({ of }: { of: Upgrade }) =>
  of.phase === 'Complete' ? (
    <p class="dim">
      Upgrade to {of.title}: complete{of.ended ? ` at ${clock(of.ended)}` : ''}.
    </p>
  ) : (
    <div class={of.phase === 'Failed' ? 'warning' : ''}>
      <p>
        <b>
          Upgrade to {of.title}: {of.phase}
        </b>
        <progress value={of.done} max={of.total || 1} aria-label={`Upgrade to ${of.title}`} />
      </p>
      <p class="long">{of.what}</p>
      {of.command && <Command text={of.command} />}
    </div>
  )

const LastBackup = ({ of }: { of: Backup }) => (
  <p class={of.problem ? 'warning long' : 'dim'}>
    {of.taken ? `Last etcd backup at ${clock(of.taken)}, ${since(of.taken)} ago.` : 'There is no etcd backup yet.'} {of.problem}
  </p>
)

// OperationDetails shows what the operation of a machine waits for, and the command that helps.
export const OperationDetails = ({ of }: { of: Operation }) => (
  <div class={of.failed ? 'warning' : ''}>
    <h3>{of.state}</h3>
    <p class="long">{of.message}</p>
    {of.effects && (
      <ul class="effects long">
        {of.effects.map(effect => (
          <li key={effect}>{effect}</li>
        ))}
      </ul>
    )}
    {of.todo && <p>{of.todo}</p>}
    {of.command && <Command text={of.command} />}
  </div>
)
