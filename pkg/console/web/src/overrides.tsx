// Timed overrides: bypasses, unlocks, and devices that are out of service.
import { useSignal } from '@preact/signals'
import type { Submit } from './attempt'
import { Ask, Duration, Form } from './form'
import type { Overrides, TimedOverride } from './model'
import { Field } from './parts'
import { clock } from './text'

const types = {
  Bypass: {
    minutes: 60,
    begin: { verb: 'Bypass', warning: 'While the interlock is bypassed, it does not hold the Unit or block commands.' },
    end: { verb: 'End bypass', warning: 'If the interlock is tripped, it holds a running Unit at once.' },
  },
  Unlock: {
    minutes: 15,
    begin: { verb: 'Unlock', warning: 'The editor may change or delete the Unit in every state. Edits can start or stop equipment.' },
    end: { verb: 'End unlock', warning: 'Edits that were made stay in effect.' },
  },
  OutOfService: {
    minutes: 240,
    begin: {
      verb: 'Take out of service',
      warning:
        'Units will not start its equipment, and its failure will not hold them. Its alarms end, but interlocks still trip. This is not a lockout: secure the device before work.',
    },
    end: { verb: 'Put back into service', warning: 'If the device has failed, it holds running Units at once.' },
  },
}

// tagWarnings replace those of an interlock if a bypass names a tag of safeWhen.
const tagWarnings = {
  begin: 'The Unit still stops its equipment, but cannot confirm the safe state. Check each stop locally.',
  end: 'If the tag does not show the safe state, a stopped Unit is not safe.',
}

// Request names a Unit or an IOModule, and the override to begin or to end.
type Request = { name: string; type: TimedOverride['type']; subject?: string; step: 'begin' | 'end' }

// OverrideButton opens the form for a request.
export function OverrideButton(request: Request) {
  const { verb } = types[request.type][request.step]
  return (
    <Ask label={`${verb}: ${request.subject ?? request.name}`} form={() => <OverrideForm {...request} />}>
      {verb}…
    </Ask>
  )
}

function OverrideForm({ name, type, subject, step }: Request) {
  const { verb, warning } = types[type][step]
  const bypassesTag = type === 'Bypass' && subject?.includes('/')
  const reason = useSignal('')
  const editor = useSignal('')
  const minutes = useSignal(step === 'end' ? 0 : types[type].minutes)
  const titles = {
    Bypass: { begin: `Bypass ${subject} of ${name}`, end: `End the bypass of ${subject} of ${name}` },
    Unlock: { begin: `Unlock ${name} for edits`, end: `Lock ${name} again for ${subject}` },
    OutOfService: { begin: `Take ${name} out of service`, end: `Put ${name} back into service` },
  }
  const title = titles[type][step]
  const submit: Submit = send => {
    if (step === 'begin' && !reason.value.trim()) throw new Error('Give a reason.')
    send(title, { timedOverride: { name, type, subject: subject ?? editor.value.trim(), reason: reason.value, minutes: minutes.value } })
  }
  return (
    <Form verb={verb} title={title} submit={submit}>
      <p class="warning">{bypassesTag ? tagWarnings[step] : warning}</p>
      {step === 'begin' && (
        <>
          <Field of={reason} label="Reason" />
          {type === 'Unlock' && <Field of={editor} label="Editor (by default you)" most={512} />}
          <Duration of={minutes} />
        </>
      )}
    </Form>
  )
}

// ActiveOverrides lists the overrides of a Unit or an IOModule.
export const ActiveOverrides = ({ of }: { of: Overrides & { name: string } }) => (
  <>
    {of.timedOverrides?.map(({ type, subject, effect, until, user, reason }) => (
      <p class="override" key={`${type} ${subject}`}>
        <b>{effect}</b> until {clock(until)}. Set by {user}: {reason}{' '}
        {of.mayEndOverride && <OverrideButton name={of.name} type={type} subject={subject} step="end" />}
      </p>
    ))}
  </>
)
