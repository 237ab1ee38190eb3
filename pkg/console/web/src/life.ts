// The life of each action of the user: it is sent, and then done, refused, expired or unknown, or it is not sent at all. This file owns
// that, so an outcome outlives its form, its row and its page.
import { type Signal, signal } from '@preact/signals'
import { away, frame, type Order, request } from './connection'
import type { Outcome } from './model'

// quickTime is how long an action may take without being listed. The page shows its effect anyway.
const quickTime = 1000
// confirmationTime is the time after which HOLD, STOP or ABORT is overdue. The console keeps trying.
const confirmationTime = 5000
// resendTime is how long the page sends a stop again that a lost connection has taken with it. The console's retries have the same limit.
const resendTime = 30_000
// recallEvery is the time between two requests for a command whose outcome is unknown.
const recallEvery = 1000
// doneTime is how long a listed action stays after it is done.
const doneTime = 30_000

export type Status = { outcome: Outcome | 'sent'; error?: string; harmless?: boolean; overdue?: boolean }

export type Life = {
  title: string
  site: string
  action: Order
  began: number
  status: Signal<Status>
  // listed is true if the user must be told the outcome, even if the action succeeds.
  listed: Signal<boolean>
  // replied resolves at the first outcome. An unknown one can change later.
  replied: Promise<void>
}

// lives has the actions that wait for a reply, or whose outcome the user has not closed. The oldest is first.
export const lives = signal<Life[]>([])

export const outcomeOf = (life: Life) => life.status.value.outcome
export const mayBeExecuted = (life: Life) => ['sent', 'done', 'unknown'].includes(outcomeOf(life))
export const stops = ({ action }: Life) => ['HOLD', 'STOP', 'ABORT'].includes(action.command?.name ?? '')
export const list = (life: Life) => void (life.listed.value = true)
export const dismiss = (life: Life) => void (lives.value = lives.value.filter(other => other !== life))

// isSent reports whether an action with this title waits for its reply.
export const isSent = (title: string, site = frame.value?.site) =>
  lives.value.some(life => life.title === title && life.site === site && outcomeOf(life) === 'sent')

// send begins the life of an action. The title names what the action does, with its object and its value. The repetition of an action
// that still waits counts as a double click, unless the action is safe.
export function send(title: string, action: Order, site = frame.value!.site, safe = false): Life {
  const last = lives.value.at(-1)
  const repeats = last?.site === site && outcomeOf(last) === 'sent' && JSON.stringify(last.action) === JSON.stringify(action)
  if (repeats && !safe) return last
  const id = crypto.randomUUID()
  const { command, recover } = action
  const order = { ...action, site, command: command && { ...command, id }, recover: recover && { ...recover, id } }
  const status = signal<Status>({ outcome: 'sent' })
  const life: Life = { title, site, action, began: Date.now(), status, listed: signal(false), replied: follow() }
  const retried = (other: Life) => other.title === title && other.site === site && !mayBeExecuted(other)
  const outdated = (other: Life) => outcomeOf(other) === 'done' || retried(other)
  lives.value = [...lives.value.filter(other => !outdated(other)), life]
  setTimeout(list, quickTime, life)
  setTimeout(() => (status.value = { ...status.value, overdue: true }), confirmationTime)
  return life

  async function follow() {
    const reply = await request(order)
    settle(life, reply)
    const unit = (command ?? recover)?.unit
    if (unit) void clarify(life, order, { site, recall: { unit, id } })
  }
}

function settle(life: Life, status: Status) {
  life.status.value = status
  if (status.outcome !== 'done') list(life)
  else if (life.listed.value) setTimeout(dismiss, doneTime, life)
  else dismiss(life)
}

// clarify asks for the outcome of a command until it is known. The server executes an id only once, so a stop can be sent again.
async function clarify(life: Life, order: Order, recall: Order) {
  let resends = stops(life)
  while (outcomeOf(life) === 'unknown' && (resends || lives.value.includes(life))) {
    await new Promise(resume => setTimeout(resume, recallEvery))
    resends &&= Date.now() - life.began < resendTime
    if (away.value && !resends) continue
    const reply = await request(resends ? order : recall)
    if (reply.outcome === 'unknown' || reply.outcome === 'not sent') continue
    // A stop that is refused now may have succeeded before.
    const known = !resends || reply.outcome === 'done' || reply.harmless
    settle(life, known ? reply : { ...reply, outcome: 'unknown' })
    resends = false
  }
}
