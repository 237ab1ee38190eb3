// What an operator does with alarms: acknowledge and shelve them.
import { useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import type { Submit } from './attempt'
import { Act, Next } from './buttons'
import { Ask, Duration, Form } from './form'
import type { Alarm } from './model'
import { Field } from './parts'
import { counted } from './text'

// alarmsPerRequest keeps a request below the size that the plugin accepts.
const alarmsPerRequest = 100

const acknowledgement = (alarms: Alarm[], reason = '') => ({
  acknowledge: { alarms: alarms.map(({ name, id }) => ({ name, id })), reason },
})

export const nameOf = (alarm: Alarm) => [...new Set([alarm.unit, alarm.subject])].filter(part => part).join(' ')

// titleOf distinguishes the alarms that are about a whole Unit or device.
const titleOf = (alarm: Alarm) => (alarm.subject?.includes('/') ? nameOf(alarm) : `"${alarm.summary}" of ${nameOf(alarm)}`)

// AlarmActions are the buttons of one alarm.
export function AlarmActions({ alarm }: { alarm: Alarm }) {
  const name = nameOf(alarm)
  const shelved = alarm.state === 'Shelved'
  return (
    <span class="do">
      {alarm.command && <Next unit={alarm.unit!} command={alarm.command} />}
      {alarm.mayAcknowledge && (
        <>
          <Act label={`Acknowledge ${name}`} title={`Acknowledge ${titleOf(alarm)}`} action={acknowledgement([alarm])}>
            Acknowledge
          </Act>
          <Ask label={`Note for ${name}`} form={() => <Acknowledge alarms={[alarm]} />}>
            Note
          </Ask>
        </>
      )}
      {alarm.mayShelve && !shelved && (
        <Ask label={`Shelve ${name}`} form={() => <Shelve alarm={alarm} />}>
          Shelve
        </Ask>
      )}
      {alarm.mayShelve && shelved && (
        <Act label={`Unshelve ${name}`} title={`Unshelve ${titleOf(alarm)}`} action={{ shelve: { alarm: alarm.name, minutes: 0 } }}>
          Unshelve
        </Act>
      )}
    </span>
  )
}

// AcknowledgeMany is the button for several alarms.
export function AcknowledgeMany({ alarms, children }: { alarms: Alarm[]; children: ComponentChildren }) {
  const waiting = alarms.filter(alarm => alarm.mayAcknowledge)
  return waiting.length ? <Ask form={() => <Acknowledge alarms={waiting} />}>{children}</Ask> : null
}

function Acknowledge({ alarms }: { alarms: Alarm[] }) {
  const note = useSignal('')
  const title = `Acknowledge ${alarms.length === 1 ? titleOf(alarms[0]) : counted(alarms.length, 'alarm')}`
  const submit: Submit = send => {
    for (let first = 0; first < alarms.length; first += alarmsPerRequest) {
      const some = alarms.slice(first, first + alarmsPerRequest)
      const part = some.length < alarms.length ? ` (${first + 1} to ${first + some.length})` : ''
      send(title + part, acknowledgement(some, note.value))
    }
  }
  return (
    <Form verb="Acknowledge" title={title} submit={submit}>
      <p>This means "seen". This does not release holds or interlocks. Alarms raised from now on are not included.</p>
      <Field of={note} label="Note (optional)" />
    </Form>
  )
}

function Shelve({ alarm }: { alarm: Alarm }) {
  const reason = useSignal('')
  const minutes = useSignal(60)
  const title = `Shelve ${titleOf(alarm)}`
  const submit: Submit = send => {
    if (!reason.value.trim()) throw new Error('Give a reason.')
    send(title, { shelve: { alarm: alarm.name, reason: reason.value, minutes: minutes.value } })
  }
  return (
    <Form verb="Shelve" title={title} submit={submit}>
      <p>A shelved alarm makes no sound and is counted apart, on all screens. It is still recorded, and its cause still holds a Unit.</p>
      {alarm.consequenceCount ? <p>It then no longer suppresses {counted(alarm.consequenceCount, 'alarm')} with the same cause.</p> : null}
      <Field of={reason} label="Reason" />
      <Duration of={minutes} />
    </Form>
  )
}
