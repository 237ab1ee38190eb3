// The form that asks before an action, and what an operator does with alarms: acknowledge and shelve them.
import { type Signal, signal, useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { act } from './connection'
import type { Alarm, Missed } from './model'
import { Act, Failure, Field, Next, useFailure } from './parts'
import { counted } from './text'

// alarmsPerRequest keeps a request below the size that the plugin accepts.
const alarmsPerRequest = 100
const durations = { 15: '15 min', 60: '1 h', 240: '4 h', 480: '8 h', 1440: '24 h', 10080: '7 days' }

// question is the open form. It keeps the alarms as they were on the screen, so that it does not acknowledge a later one.
const question = signal<ComponentChildren>(null)
const close = () => {
  question.value = null
}
// The form must not reach another site.
addEventListener('hashchange', close)

// Question shows the open form. It is not modal: HOLD stays within reach.
export const Question = () => <>{question.value}</>

async function acknowledge(alarms: Alarm[], reason = '') {
  let begunAgain = 0
  let gone = 0
  for (let first = 0; first < alarms.length; first += alarmsPerRequest) {
    const seen = alarms.slice(first, first + alarmsPerRequest).map(({ name, id }) => ({ name, id }))
    const missed = await act<Missed>({ acknowledge: { alarms: seen, reason } })
    begunAgain += missed.begunAgain
    gone += missed.gone
  }
  if (begunAgain) throw new Error(`Still unacknowledged: ${counted(begunAgain, 'alarm')} began again. Look at the list again.`)
  if (reason.trim() && gone === alarms.length)
    throw new Error('Your note is not recorded: another user was first, and the alarm has returned to normal.')
}

export const nameOf = (alarm: Alarm) => [...new Set([alarm.unit, alarm.subject])].filter(part => part).join(' ')

// AlarmActions are the buttons of one alarm.
export function AlarmActions({ alarm }: { alarm: Alarm }) {
  const name = nameOf(alarm)
  const shelved = alarm.state === 'Shelved'
  return (
    <span class="do">
      {alarm.command && <Next unit={alarm.unit!} command={alarm.command} />}
      {alarm.mayAcknowledge && (
        <>
          <Act label={`Acknowledge ${name}`} run={() => acknowledge([alarm])}>
            Acknowledge
          </Act>
          <Ask label={`Note for ${name}`} form={() => <Acknowledge key={Symbol()} alarms={[alarm]} />}>
            Note
          </Ask>
        </>
      )}
      {alarm.mayShelve && !shelved && (
        <Ask label={`Shelve ${name}`} form={() => <Shelve key={Symbol()} alarm={alarm} />}>
          Shelve
        </Ask>
      )}
      {alarm.mayShelve && shelved && (
        <Act label={`Unshelve ${name}`} run={() => act({ shelve: { alarm: alarm.name, minutes: 0 } })}>
          Unshelve
        </Act>
      )}
    </span>
  )
}

// AcknowledgeMany is the button for several alarms.
export function AcknowledgeMany({ alarms, children }: { alarms: Alarm[]; children: ComponentChildren }) {
  const waiting = alarms.filter(alarm => alarm.mayAcknowledge)
  return waiting.length ? <Ask form={() => <Acknowledge key={Symbol()} alarms={waiting} />}>{children}</Ask> : null
}

// Ask is a button that opens a form.
export const Ask = ({ form, label, children }: { form: () => ComponentChildren; label?: string; children: ComponentChildren }) => (
  <button type="button" aria-label={label} onClick={() => (question.value = form())}>
    {children}
  </button>
)

function Acknowledge({ alarms }: { alarms: Alarm[] }) {
  const note = useSignal('')
  const what = alarms.length === 1 ? nameOf(alarms[0]) : counted(alarms.length, 'alarm')
  return (
    <Form verb="Acknowledge" what={what} run={() => acknowledge(alarms, note.value)}>
      <p>This means "seen". This does not release holds or interlocks. Alarms raised from now on are not included.</p>
      <Field of={note} label="Note (optional)" />
    </Form>
  )
}

function Shelve({ alarm }: { alarm: Alarm }) {
  const reason = useSignal('')
  const minutes = useSignal(60)
  const shelve = async () => {
    if (!reason.value.trim()) throw new Error('Give a reason.')
    await act({ shelve: { alarm: alarm.name, reason: reason.value, minutes: minutes.value } })
  }
  return (
    <Form verb="Shelve" what={nameOf(alarm)} run={shelve}>
      <p>A shelved alarm makes no sound and is not counted, on all screens. It is still recorded, and its cause still holds a Unit.</p>
      <Field of={reason} label="Reason" />
      <Duration of={minutes} />
    </Form>
  )
}

// Duration is a choice of minutes.
export const Duration = ({ of }: { of: Signal<number> }) => (
  <label>
    Duration
    <select value={of.value} onChange={event => (of.value = Number(event.currentTarget.value))}>
      {Object.entries(durations).map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  </label>
)

type FormProps = {
  verb: string
  what: string
  title?: string
  once?: boolean
  run: (isOpen: () => boolean) => Promise<void>
  children: ComponentChildren
}

// Form asks before it runs an action, and closes if the action succeeds. With once, the user cannot repeat a failed action.
export function Form({ verb, what, title = `${verb} ${what}`, once, run, children }: FormProps) {
  const form = useRef<HTMLFormElement>(null)
  const busy = useSignal(false)
  const failure = useFailure()
  const ended = useSignal(false)
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    form.current?.querySelector<HTMLElement>('[tabindex], input, select, button[type=button]')?.focus()
    return () => opener?.focus({ preventScroll: true })
  }, [])
  const send = async (event: Event) => {
    event.preventDefault()
    if (busy.value || ended.value) return
    const asked = question.value
    const isOpen = () => question.value === asked
    busy.value = true
    try {
      await run(isOpen)
      if (isOpen()) close()
    } catch (error) {
      failure.value = error as Error
      ended.value = Boolean(once)
    }
    busy.value = false
  }
  return (
    <form
      class="panel question"
      aria-labelledby="question"
      ref={form}
      onSubmit={send}
      onKeyDown={event => {
        if (event.key === 'Escape') close()
      }}
    >
      <h2 id="question">{title}?</h2>
      {children}
      {failure.value && <Failure of={failure} />}
      <div class="buttons">
        {!ended.value && (
          <button type="submit" class="main" aria-busy={busy.value}>
            {verb}
          </button>
        )}
        <button type="button" onClick={close}>
          {ended.value ? 'Close' : 'Cancel'}
        </button>
      </div>
    </form>
  )
}
