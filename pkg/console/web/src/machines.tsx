import { useSignal } from '@preact/signals'
import { act, frame, head, order, row } from './connection'
import { Clusters, OperationDetails } from './maintenance'
import type { MachineReview, MachineRow, MachinesHead } from './model'
import { Act, Choice, Field, reveal } from './parts'
import { Review } from './review'
import { openIfStillHere, route, to } from './route'
import { clock, since } from './text'

export function Machines() {
  const { site } = frame.value!
  const chosen = row<MachineRow>(route.value.item)?.value
  if (!order.value.length)
    return (
      <>
        <h1 class="hidden">Machines</h1>
        <p class="empty">This site has no machines.</p>
        <Sweeps />
      </>
    )
  return (
    <div class={chosen ? 'columns' : ''}>
      <section class="panel">
        <h1>Machines</h1>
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
      {chosen && <Details key={chosen.name} machine={chosen} site={site} />}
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

function Row({ name, site, chosen }: { name: string; site: string; chosen: boolean }) {
  const machine = row<MachineRow>(name)?.value
  if (!machine) return null
  const action = machine.waitsFor === 'reboot' ? 'Reboot' : 'Approve'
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
        {machine.needsUser ? <b>{machine.state}</b> : machine.state}
        {machine.operation && <small class="dim long">{machine.operation.message}</small>}
        {machine.finding && <small>{machine.finding}</small>}
        {machine.problem && machine.phase && machine.state !== 'Pending' && <small class="dim">{machine.problem}</small>}
      </td>
      <td class="time">{since(machine.since)}</td>
      <td>
        {machine.waitsFor && machine.mayAct && (
          <a class="button" href={to(site, 'machines', name)} aria-label={`${action} ${machine.title}`}>
            {action}…
          </a>
        )}
      </td>
    </tr>
  )
}

function Details({ machine, site }: { machine: MachineRow; site: string }) {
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
      {!machine.operation && !machine.waitsFor && machine.phase && !(machine.needsUser && machine.phase === 'Running') && (
        <Progress phase={machine.phase} node={machine.node} />
      )}
      {machine.finding && <p class="warning">{machine.finding}</p>}
      {machine.problem && <p class="long">{machine.problem}</p>}
      {machine.waitsFor === 'reboot' && machine.mayAct && (
        <>
          <p>The server drains the Node first. If an active Unit needs the machine, the reboot waits.</p>
          <Act run={() => act({ reboot: { machine: machine.name } })}>Reboot now</Act>
        </>
      )}
      {machine.waitsFor === 'approval' &&
        (machine.mayAct ? (
          <Approve machine={machine} site={site} />
        ) : (
          <p class="dim">You do not have permission to approve this machine.</p>
        ))}
    </section>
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

// missingChoice returns what the user must do before the review, or ''.
function missingChoice(role: string, disk: string, fingerprint: string) {
  if (!role) return 'Choose the role.'
  if (!disk) return 'Choose the install disk.'
  if (!fingerprint) return role === 'worker' ? '' : 'A control plane needs the fingerprint.'
  return fingerprint.length < 8 ? 'Type 8 characters of the fingerprint.' : ''
}

function Approve({ machine, site }: { machine: MachineRow; site: string }) {
  const role = useSignal(machine.role ?? '')
  const disk = useSignal(machine.disk ?? '')
  const hostname = useSignal(machine.hostname ?? '')
  const fingerprint = useSignal('')
  const shared = useSignal(false)
  const rejects = useSignal(false)
  const reason = useSignal('')
  const missing = missingChoice(role.value, disk.value, fingerprint.value.trim())
  const approval = {
    machine: machine.name,
    role: role.value,
    disk: disk.value,
    hostname: hostname.value,
    fingerprint: fingerprint.value,
    acceptShared: shared.value,
  }
  // A review is valid only for the choices with which it was requested.
  const choices = JSON.stringify(approval)
  const reviewed = useSignal<{ choices: string; review: MachineReview } | null>(null)
  const review = reviewed.value?.choices === choices ? reviewed.value.review : null
  const requestReview = async () => {
    reviewed.value = { choices, review: await act<MachineReview>({ approve: approval }) }
  }
  const approve = () => act({ approve: { ...approval, review: review?.hash, renew: Boolean(review?.renewal) } })
  const back = openIfStillHere(to(site, 'machines'))
  return (
    <form class="fields" onSubmit={event => event.preventDefault()}>
      <h3>{machine.renewal ? 'Approve this machine again' : 'Approve this machine'}</h3>
      <fieldset>
        <legend>Role</legend>
        {[
          ['worker', 'worker'],
          ['controlplane', 'control plane'],
        ].map(([value, text]) => (
          <Choice key={value} group="role" checked={role.value === value} choose={() => (role.value = value!)}>
            {text}
          </Choice>
        ))}
      </fieldset>
      <fieldset>
        <legend>Install disk</legend>
        {machine.disks?.length
          ? machine.disks.map(one => (
              <Choice key={one.path} group="disk" checked={disk.value === one.path} choose={() => (disk.value = one.path)}>
                {one.text}
              </Choice>
            ))
          : 'The disks are not known yet.'}
      </fieldset>
      {disk.value && !machine.disks?.some(one => one.hasTalos) && (
        <p class="erased">
          <b>Everything on {disk.value} will be erased.</b>
        </p>
      )}
      {machine.shared && (
        <Choice checked={shared.value} choose={checked => (shared.value = checked)}>
          {machine.shared} I compared both machines.
        </Choice>
      )}
      <label>
        Fingerprint{role.value === 'worker' && ' (optional)'}
        <small class="dim">
          Type the first 8 characters. They are on the machine's own screen, in the last line “server certificate issued”.
        </small>
        <input
          type="text"
          class="code"
          autocomplete="off"
          spellcheck={false}
          value={fingerprint.value}
          onInput={event => (fingerprint.value = event.currentTarget.value)}
        />
      </label>
      <label>
        Host name <input type="text" class="code" value={hostname.value} onInput={event => (hostname.value = event.currentTarget.value)} />
      </label>
      {review && !rejects.value && <Review of={review} />}
      {rejects.value && <Field of={reason} label="Rejection reason" />}
      <div class="buttons">
        {!rejects.value ? (
          <>
            <Act main={!review} disabled={Boolean(missing)} run={requestReview}>
              {review ? 'Review again' : 'Review'}
            </Act>
            {review && (
              <Act main run={approve}>
                Approve
              </Act>
            )}
            <button type="button" onClick={() => (rejects.value = true)}>
              Reject…
            </button>
            <span class="dim" role="status">
              {missing}
            </span>
          </>
        ) : (
          <>
            {reason.value.trim() && (
              <Act run={() => act({ reject: { machine: machine.name, reason: reason.value } }).then(back)}>Reject</Act>
            )}
            <button type="button" onClick={() => (rejects.value = false)}>
              Cancel
            </button>
          </>
        )}
      </div>
    </form>
  )
}
