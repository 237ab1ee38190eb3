// The approval and the rejection of a machine.
import { useSignal } from '@preact/signals'
import { type Submit, useAttempt, useDraft } from './attempt'
import { frame, read } from './connection'
import { Ask, Form } from './form'
import type { Approval, Declared, MachineReview, MachineRow } from './model'
import { Button, Choice, Field, Task } from './parts'
import { Review } from './review'

// missingChoice returns what the user must do before the review, or ''.
function missingChoice({ role, disk, hostname, fingerprint, acceptShared, keepUnverified }: Approval, declared: Declared) {
  if (!role) return 'Choose the role.'
  if (!disk) return 'Choose the install disk.'
  if (declared.hostname && !hostname.trim()) return 'Type the host name.'
  if (declared.acceptShared && !acceptShared) return 'Accept shared hardware, or remove it from the manifest.'
  if (declared.keepUnverified && !keepUnverified && !fingerprint.trim()) return 'Trust any certificate, or type the fingerprint.'
  if (!fingerprint.trim()) return role === 'worker' ? '' : 'A control plane needs the fingerprint.'
  return fingerprint.trim().length < 8 ? 'Type 8 characters of the fingerprint.' : ''
}

// Approve is the form. A field has its declared value until the user changes it.
export function Approve({ machine }: { machine: MachineRow }) {
  const { site } = frame.value!
  const attempt = useAttempt(site, () => (chosen.value = reviewed.value = null))
  const { entries: chosen } = useDraft<Partial<Approval>>(`${site} ${machine.name}`, attempt.mayHaveArrived)
  const choose = (choice: Partial<Approval>) => (chosen.value = { ...chosen.value, ...choice })
  // A review is valid only for the choices with which it was requested.
  const reviewed = useSignal<{ choices: string; review: MachineReview } | null>(null)
  if (machine.waitsFor !== 'approval')
    return chosen.value && !attempt.busy ? (
      <p class="warning">The machine no longer waits for approval. Check whether it has your choices.</p>
    ) : null
  if (!machine.mayAct) return <p class="dim">You do not have permission to approve this machine.</p>
  const { declared } = machine
  const { role = '', disk = '', hostname = '', noDisk } = declared
  // Only the approver can accept a risk, so a declared one is not chosen in advance.
  const approval: Approval = { machine: machine.name, role, disk, hostname, fingerprint: '', acceptShared: false, ...chosen.value }
  const changed =
    (['role', 'disk', 'hostname'] as const).some(field => declared[field] && approval[field] !== declared[field]) ||
    (declared.keepUnverified && !approval.keepUnverified && approval.fingerprint !== '')
  const missing = missingChoice(approval, declared)
  const choices = JSON.stringify(approval)
  const review = reviewed.value?.choices === choices ? reviewed.value.review : null
  const requestReview = async () => {
    reviewed.value = { choices, review: await read<MachineReview>({ approve: approval }) }
  }
  const approve: Submit = send =>
    send(`Approve ${machine.title}`, { approve: { ...approval, review: review?.hash, renew: Boolean(review?.renewal) } })
  const mark = (isDeclared: boolean) => isDeclared && <b> (declared)</b>
  return (
    <form class="fields" onSubmit={event => event.preventDefault()}>
      <h3>{machine.renewal ? 'Approve this machine again' : 'Approve this machine'}</h3>
      <fieldset>
        <legend>Role</legend>
        {Object.entries({ worker: 'worker', controlplane: 'control plane' }).map(([role, text]) => (
          <Choice key={role} group="role" checked={approval.role === role} choose={() => choose({ role })}>
            {text}
            {mark(role === declared.role)}
          </Choice>
        ))}
      </fieldset>
      <fieldset>
        <legend>Install disk</legend>
        {machine.disks?.map(({ path, text }) => (
          <Choice key={path} group="disk" checked={approval.disk === path} choose={() => choose({ disk: path })}>
            {text}
            {mark(path === declared.disk)}
          </Choice>
        ))}
        {machine.disks ? noDisk && 'The declared disk matches none of these, or several.' : 'The disks are not known yet.'}
      </fieldset>
      {approval.disk && !machine.disks?.some(one => one.hasTalos) && (
        <p class="erased">
          <b>Everything on {approval.disk} will be erased.</b>
        </p>
      )}
      {(machine.shared || declared.acceptShared) && (
        <Choice checked={approval.acceptShared} choose={acceptShared => choose({ acceptShared })}>
          {machine.shared ? `${machine.shared} I compared both machines.` : 'Accept hardware that another machine has too'}
          {mark(Boolean(declared.acceptShared))}
        </Choice>
      )}
      <label>
        Fingerprint{approval.role === 'worker' && ' (optional)'}
        <small class="dim">
          Type the first 8 characters. They are on the machine's own screen, in the last line “server certificate issued”.
          {declared.hasFingerprint && ' A fingerprint is declared. If the machine now has another one, change it in Git too.'}
        </small>
        <input
          type="text"
          class="code"
          autocomplete="off"
          spellcheck={false}
          value={approval.fingerprint}
          onInput={event => choose({ fingerprint: event.currentTarget.value })}
        />
      </label>
      {declared.keepUnverified && (
        <Choice checked={Boolean(approval.keepUnverified)} choose={keepUnverified => choose({ keepUnverified })}>
          Trust any certificate at this address, and store no fingerprint{mark(true)}
        </Choice>
      )}
      <label>
        Host name{mark(approval.hostname === declared.hostname)}
        <input type="text" class="code" value={approval.hostname} onInput={event => choose({ hostname: event.currentTarget.value })} />
      </label>
      {(changed || (noDisk && approval.disk)) && (
        <p class="warning">You have changed a declared value. If the machine is in Git, change it there too.</p>
      )}
      {review && <Review of={review} />}
      <div class="buttons">
        <Task main={!review} disabled={Boolean(missing)} run={requestReview}>
          {review ? 'Review again' : 'Review'}
        </Task>
        {review && (
          <Button main busy={attempt.busy} click={() => attempt.start(approve)}>
            Approve
          </Button>
        )}
        {machine.mayReject && <Ask form={() => <Reject machine={machine} done={() => (chosen.value = null)} />}>Reject…</Ask>}
        <span class="dim" role="status">
          {missing}
        </span>
      </div>
    </form>
  )
}

function Reject({ machine, done }: { machine: MachineRow; done: () => void }) {
  const reason = useSignal('')
  const title = `Reject ${machine.title}`
  return (
    <Form verb="Reject" title={title} submit={send => send(title, { reject: { machine: machine.name, reason: reason.value } })} done={done}>
      <Field of={reason} label="Rejection reason" />
    </Form>
  )
}
