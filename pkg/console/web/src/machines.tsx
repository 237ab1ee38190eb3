import { useSignal } from '@preact/signals'
import { Approve } from './approval'
import { Act } from './buttons'
import { frame, head, order, read, row } from './connection'
import { Clusters, OperationDetails } from './maintenance'
import type { MachineReview, MachineRow, MachinesHead } from './model'
import { Choice, reveal, Task } from './parts'
import { Review } from './review'
import { route, to } from './route'
import { clock, lastKnown, since } from './text'

export function Machines() {
  const { site } = frame.value!
  const chosen = row<MachineRow>(route.value.item)?.value
  const { unknown } = head.value as MachinesHead
  if (!order.value.length)
    return (
      <>
        <h1 class="hidden">Machines</h1>
        <p class="empty">{unknown ?? 'This site has no machines.'}</p>
        <Sweeps />
      </>
    )
  return (
    <div class={chosen ? 'columns' : ''}>
      <section class="panel">
        <h1>Machines</h1>
        {route.value.item && !chosen && (
          <p class="warning">{unknown ?? `The machine ${route.value.item} does not exist, or was deleted.`}</p>
        )}
        <Clusters />
        <table class="wide">
          <thead>
            <tr>
              <th>Machine</th>
              <th>Role</th>
              <th>Versions</th>
              <th>Endpoint</th>
              <th>Hardware</th>
              <th>State</th>
              <th>Since</th>
              <td />
            </tr>
          </thead>
          <tbody>
            {order.value.map(key => (
              <Row key={key} name={key} site={site} chosen={chosen?.name === key} />
            ))}
          </tbody>
        </table>
        <Sweeps />
      </section>
      {chosen && <Details key={chosen.name} machine={chosen} />}
    </div>
  )
}

// Sweeps shows the last search of each cluster for machines.
const Sweeps = () => (
  <div class="sweeps">
    {(head.value as MachinesHead | null)?.sweeps?.map(sweep => (
      <p key={sweep.cluster} class={sweep.problem ? 'warning long' : 'dim'}>
        Cluster {sweep.cluster}
        {sweep.ended ? `, last search at ${clock(sweep.ended)}` : ''}: {sweep.what} {sweep.problem}
      </p>
    ))}
  </div>
)

const roleOf = ({ role }: MachineRow) => (role === 'controlplane' ? 'control plane' : role)

const verbs: Record<string, string> = { approve: 'Approve', approveInstalled: 'Approve', withdrawRejection: 'Undo', reboot: 'Reboot' }

function Row({ name, site, chosen }: { name: string; site: string; chosen: boolean }) {
  const machine = row<MachineRow>(name)?.value
  if (!machine) return null
  const action = machine.mayAct && verbs[machine.offer ?? '']
  return (
    <tr class={chosen ? 'chosen' : ''}>
      <td>
        <a href={to(site, 'machines', name)} aria-current={chosen}>
          <b>{machine.title}</b>
        </a>
        <small class="dim">{machine.phase && name !== machine.title ? name : ''}</small>
      </td>
      <td class="time">{roleOf(machine)}</td>
      <td class="time">
        {machine.talos && <div>Talos {machine.talos}</div>}
        {machine.kubernetes && <div>Kubernetes {machine.kubernetes}</div>}
      </td>
      <td class="time">{machine.address}</td>
      <td>{machine.hardware}</td>
      <td>
        {machine.needsUser ? <b>{lastKnown(machine.state)}</b> : lastKnown(machine.state)}
        {machine.operation && <small class="dim long">{machine.operation.message}</small>}
        {machine.finding && <small>{machine.finding}</small>}
        {machine.problem && machine.phase && machine.state !== 'Pending' && <small class="dim">{machine.problem}</small>}
      </td>
      <td class="time">{since(machine.since)}</td>
      <td>
        {action && (
          <a class="button" href={to(site, 'machines', name)} aria-label={`${action} ${machine.title}`}>
            {action}…
          </a>
        )}
      </td>
    </tr>
  )
}

function Details({ machine }: { machine: MachineRow }) {
  const facts = {
    'Serial number': machine.serial || 'unknown',
    Endpoint: machine.address,
    Hardware: machine.hardware || 'unknown',
    Node: machine.node,
    Talos: machine.talos,
    Kubernetes: machine.kubernetes,
    Role: roleOf(machine),
  }
  return (
    <section class="panel" ref={reveal}>
      <h2>{machine.title}</h2>
      <dl class="facts">{Object.entries(facts).map(([name, text]) => text && [<dt>{name}</dt>, <dd>{text}</dd>])}</dl>
      {machine.operation && <OperationDetails of={machine.operation} />}
      {!machine.operation && !machine.offer && machine.phase && !(machine.needsUser && machine.phase === 'Running') && (
        <Progress phase={machine.phase} node={machine.node} />
      )}
      {machine.finding && <p class="warning">{machine.finding}</p>}
      {machine.problem && <p class="long">{machine.problem}</p>}
      {machine.offer && machine.offer !== 'approve' && !machine.mayAct && <p class="dim">You do not have permission for that.</p>}
      {machine.offer === 'withdrawRejection' && machine.mayAct && (
        <Act title={`Withdraw the rejection of ${machine.title}`} action={{ reject: { machine: machine.name, withdraw: true } }}>
          Withdraw the rejection
        </Act>
      )}
      {machine.offer === 'approveInstalled' && machine.mayAct && <ApproveInstalled machine={machine} />}
      {machine.offer === 'reboot' && machine.mayAct && (
        <>
          <p>The server drains the Node first. If an active Unit needs the machine, the reboot waits.</p>
          <Act title={`Reboot ${machine.title}`} action={{ reboot: { machine: machine.name } }}>
            Reboot now
          </Act>
        </>
      )}
      <Approve machine={machine} />
    </section>
  )
}

// ApproveInstalled approves a machine that keeps its configuration. Its role and its disk are no longer a choice.
function ApproveInstalled({ machine }: { machine: MachineRow }) {
  const acceptShared = useSignal(false)
  const review = useSignal<MachineReview | null>(null)
  const approval = { machine: machine.name, role: '', disk: '', hostname: '', fingerprint: '', acceptShared: acceptShared.value }
  const requestReview = async () => void (review.value = await read<MachineReview>({ approve: approval }))
  const choose = (accept: boolean) => {
    acceptShared.value = accept
    review.value = null
  }
  return (
    <form class="fields" onSubmit={event => event.preventDefault()}>
      <h3>Approve this machine again</h3>
      <p>The machine stays installed. It then gets the changes that were made since its last approval.</p>
      {machine.shared && (
        <Choice checked={acceptShared.value} choose={choose}>
          {machine.shared} I compared both machines.
        </Choice>
      )}
      {review.value && <Review of={review.value} />}
      <div class="buttons">
        <Task main={!review.value} run={requestReview}>
          {review.value ? 'Review again' : 'Review'}
        </Task>
        {review.value && (
          <Act main title={`Approve ${machine.title}`} action={{ approve: { ...approval, review: review.value.hash } }}>
            Approve
          </Act>
        )}
      </div>
    </form>
  )
}

const steps = ['Approved', 'Configuring', 'Installing', 'Running']

// Progress shows the way from the approval to the Node.
function Progress({ phase, node }: { phase: string; node?: string }) {
  const at = steps.indexOf(phase)
  if (at < 0) return null
  return (
    <ol class="steps">
      {[...steps, 'Node'].map((step, index) => (
        <li key={step} class={index <= at || (step === 'Node' && node) ? 'done' : ''} aria-current={index === at ? 'step' : undefined}>
          {step}
        </li>
      ))}
    </ol>
  )
}
