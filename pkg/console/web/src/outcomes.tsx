// The list of the actions that are slow or have failed. It is the only place where the page shows an outcome.
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks'
import { Hold } from './buttons'
import { away, frame, head, row } from './connection'
import { dismiss, type Life, list, lives, mayBeExecuted, outcomeOf, type Status, stops } from './life'
import type { UnitSummary } from './model'
import { clock } from './text'

// stopped has the states in which a Unit no longer needs a stop command.
const stopped: Record<string, RegExp> = { HOLD: /^(Hold|Held|Stopp|Abort)/, STOP: /^(Stopp|Abort)/, ABORT: /^Abort/ }

export function Outcomes() {
  const box = useRef<HTMLDivElement>(null)
  const listed = lives.value.filter(life => life.listed.value)
  // An unconfirmed stop stays in sight. Otherwise the newest action does.
  useLayoutEffect(() => {
    const shown = box.current!.querySelector<HTMLElement>('.unconfirmed') ?? box.current!.querySelector<HTMLElement>('.outcome:last-child')
    box.current!.scrollTop = shown?.offsetTop ?? 0
  }, [listed.map(outcomeOf).join(), listed.filter(isUnconfirmedStop).length])
  return (
    <div class="outcomes" ref={box}>
      {listed.map(life => (
        <Outcome key={life} of={life} />
      ))}
    </div>
  )
}

const hasFailed = ({ outcome }: Status) => outcome !== 'sent' && outcome !== 'done'

function isUnconfirmedStop(life: Life) {
  const status = life.status.value
  return stops(life) && !status.harmless && (hasFailed(status) || (status.outcome === 'sent' && Boolean(status.overdue)))
}

const unitOf = ({ action: { command, recover, write } }: Life) => (command ?? recover ?? write)?.unit
const mayMove = (life: Life) => !stops(life) && mayBeExecuted(life)

// showsStopped reports whether the page shows that the Unit of a stop command has stopped, and no listed action may have started it since.
function showsStopped({ site, action: { command } }: Life) {
  const { unit: name, name: verb } = command!
  const unit = [row<UnitSummary>(name)?.value, head.value as UnitSummary | null].find(summary => summary?.name === name)
  const current = site === frame.value?.site && !away.value && !lives.value.some(other => unitOf(other) === name && mayMove(other))
  return current && unit && !unit.notSafe && stopped[verb].test(unit.state)
}

function adviceOf(life: Life) {
  if (isUnconfirmedStop(life)) return 'The safe state is not confirmed: stop the equipment locally.'
  if (life.status.value.harmless) return 'The Unit was at rest, or already stopping.'
  return { sent: 'There is no reply yet.', unknown: 'Check the state before you try again.' }[outcomeOf(life) as string]
}

// textOf returns what the user has typed for the journal.
const textOf = ({ action }: Life) =>
  (Object.values(action) as { reason?: string }[]).map(part => part.reason?.trim()).find(reason => reason)

function Outcome({ of: life }: { of: Life }) {
  const status = life.status.value
  const unit = unitOf(life)
  const failed = hasFailed(status)
  const unconfirmed = isUnconfirmedStop(life)
  const needless = unconfirmed && showsStopped(life)
  const obsolete = needless && !mayBeExecuted(life)
  useEffect(() => void (obsolete && dismiss(life)), [obsolete])
  const text = failed && textOf(life)
  const urgent = failed || (unconfirmed && !needless)
  return (
    <div class={`outcome${urgent ? ' problem' : ''}${unconfirmed ? ' unconfirmed' : ''}`} data-outcome={status.outcome}>
      <time class="dim">{clock(life.began)}</time>
      <span key={urgent} role={urgent ? 'alert' : 'status'}>
        <b>
          {life.title}
          {life.site !== frame.value?.site && ` in ${life.site}`}: {status.outcome}.
        </b>{' '}
        {status.error} {!needless && adviceOf(life)}
        {text && (
          <>
            {' '}
            Your text: <q>{text}</q>
          </>
        )}
      </span>
      {unit && (mayMove(life) || (unconfirmed && failed)) && <Hold unit={unit} site={life.site} label={`HOLD ${unit} now`} sent={list} />}
      <button type="button" class="plain" aria-label="Close the message" disabled={status.outcome === 'sent'} onClick={() => dismiss(life)}>
        ×
      </button>
    </div>
  )
}
