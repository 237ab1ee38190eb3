import { useEffect, useRef } from 'preact/hooks'
import { type Submit, useAttempt, useDraft } from './attempt'
import { Planned } from './logic'
import type { Blocker, Parameter, UnitHead } from './model'
import { Button, Mark, Problem, Sentence, TextField } from './parts'
import { closeReview } from './route'

const manualMinutes: Parameter = { name: 'Manual run duration', unit: 'min', value: 15, default: 15, low: 1, high: 480 }

function minutesOf(text: string) {
  const { name, low, high } = manualMinutes
  const minutes = Number(text)
  if (/^\s*\d+\s*$/.test(text) && minutes >= low! && minutes <= high!) return minutes
  throw new Error(`Nothing was sent. ${name} must be a whole number from ${low} to ${high}.`)
}

// Entries is what the user has typed. typed has the text of each number that the user has changed.
type Entries = { reason?: string; batch?: string; typed?: Map<string, string> }

// Review shows what a command does, and the problems that prevent it, before it is sent. If the Unit no longer allows the command, it
// closes, unless it has entries or waits for a reply.
export function Review({ site, unit, label }: { site: string; unit: UnitHead; label: string }) {
  const opened = useRef(location.hash).current
  const close = () => {
    entries.value = null
    closeReview(opened)
  }
  const attempt = useAttempt(site, close)
  const { entries, restored } = useDraft<Entries>(`${site} ${unit.name} ${label}`, attempt.mayHaveArrived)
  const enter = (changed: Entries) => (entries.value = { ...entries.value, ...changed })
  const { reason = '', batch = '', typed = new Map<string, string>() } = entries.value ?? {}
  const reasonField = { value: reason, set: (reason: string) => enter({ reason }) }
  const title = useRef<HTMLHeadingElement>(null)
  useEffect(() => title.current?.focus(), [])
  const seenRun = useRef(unit.run).current
  const allowed = unit.commands?.find(command => command.label === label)
  const last = useRef(allowed)
  const command = (last.current = allowed ?? last.current)
  const keep = command && (allowed || attempt.busy || entries.value)
  useEffect(() => (keep ? undefined : closeReview(opened)), [Boolean(keep)])
  if (!keep) return null
  const refused = command.blocked
  const impossible = !allowed && !attempt.busy
  const manualRun = command.manual && command.to === 'Running'
  // The blockers are those of the automatic command. A manual one is listed only if none of the final ones concerns it.
  const blockers = unit.blockers?.filter(found => found.overridable || !command.manual) ?? []
  const parameters = command.to === 'Running' ? (unit.parameters ?? []) : []
  const fields = manualRun ? [manualMinutes, ...parameters] : parameters
  const textOf = (field: Parameter) => typed.get(field.name) ?? String(command.name === 'START' ? field.default : field.value)
  const submit =
    (override: boolean): Submit =>
    send => {
      const changed = fields.filter(({ name }) => typed.has(name))
      const values = [batch.trim() && `batch ${batch.trim()}`, ...changed.map(field => `${field.name} ${textOf(field)}`)].filter(Boolean)
      send(`${label} ${unit.name}${values.length ? ` (${values.join(', ')})` : ''}`, {
        command: {
          unit: unit.name,
          name: command.name,
          reason,
          override,
          batch,
          // RESTART keeps the values of the run.
          parameters: command.name === 'START' ? Object.fromEntries(parameters.map(field => [field.name, field.default])) : undefined,
          typed: Object.fromEntries(changed.filter(field => field !== manualMinutes).map(field => [field.name, textOf(field)])),
          manual: command.manual,
          manualMinutes: manualRun ? minutesOf(textOf(manualMinutes)) : undefined,
        },
      })
    }
  const unsafe = command.name === 'RESET' && unit.safeState?.open
  const bypassWarnings = command.to === 'Running' ? unit.bypassWarnings : undefined
  const hasOtherBypasses = unit.bypassed?.length !== bypassWarnings?.length
  const overridable = unit.override && command.overridable
  return (
    <section
      class="panel review"
      aria-labelledby="review"
      onKeyDown={event => {
        if (event.key === 'Escape') close()
      }}
    >
      <h2 id="review" ref={title} tabIndex={-1}>
        {manualRun ? `Begin a manual run of ${unit.name}?` : `${label} ${unit.name}?`}
      </h2>
      {impossible && (
        <p class="warning" role="status">
          <b>
            {label} is no longer possible: {unit.missing ? 'the Unit is deleted' : `the Unit is ${unit.state}`}.
          </b>{' '}
          {!attempt.tried && 'Your entries were not sent.'}
        </p>
      )}
      {unit.run && unit.run !== seenRun && !attempt.tried && !impossible && (
        <p class="warning" role="status">
          <b>Another run has begun since you opened this form.</b>
        </p>
      )}
      {restored && <p class="warning">This form has entries that were typed earlier, and not sent. Check them.</p>}
      <p hidden={impossible}>
        {unit.state} → <b>{command.to}</b>.{command.manual && !manualRun && ' The reset sequence does not run, so nothing moves.'}
        {manualRun && ' No sequence runs: you switch the Outputs and Commands. At the end of the time, the Unit is held.'}
        {(command.name === 'STOP' || command.name === 'ABORT') &&
          ' The Unit stops its equipment. Before the next START the Unit needs a RESET.'}
      </p>
      {bypassWarnings && <BypassWarnings of={bypassWarnings} />}
      {command.warning && <p class="warning">{command.warning}</p>}
      {manualRun &&
        unit.interlocks
          ?.filter(({ state, allows, bypassed }) => state === 'tripped' && allows && !bypassed)
          .map(({ name, allows }) => (
            <p class="warning">
              Until the {name} interlock has cleared, you can switch on only {allows!.join(', ')}.
            </p>
          ))}
      {command.steps && <Planned command={command.name} steps={command.steps} />}
      {command.starts && unit.bypassed && hasOtherBypasses && <p class="warning">Bypassed: {unit.bypassed.join(', ')}.</p>}
      {command.starts && unit.unlocked && <p class="warning">The Unit is unlocked for {unit.unlocked.join(', ')}.</p>}
      {unsafe && <p class="warning">RESET ends the supervision of the safe state, but {unit.safeState?.message}.</p>}
      {command.starts &&
        (refused ? (
          <>
            <h3>{label} is refused until these problems are solved</h3>
            <ul class="entries">
              {blockers.map(found => (
                <BlockerEntry key={`${found.subject}${found.what}`} of={found} />
              ))}
            </ul>
            {unit.unlistedBlockers && <p>The Unit has {unit.unlistedBlockers} more problems.</p>}
          </>
        ) : (
          !unsafe && !bypassWarnings && !impossible && <p>Check the equipment first.</p>
        ))}
      {(!refused || overridable) && (
        <>
          {fields.map(field => (
            <label key={field.name}>
              {field.description ?? field.name} ({[field.low, 'to', field.high, field.unit].join(' ').trim()})
              <input
                type="text"
                inputMode="decimal"
                value={textOf(field)}
                onInput={event => enter({ typed: new Map(typed).set(field.name, event.currentTarget.value) })}
              />
            </label>
          ))}
          {command.name === 'START' && <TextField value={batch} set={batch => enter({ batch })} label="Batch id (optional)" most={64} />}
        </>
      )}
      {(!refused || (reason && !overridable)) && <TextField {...reasonField} label="Reason (optional)" />}
      {overridable && (
        <details>
          <summary>Ignore these problems</summary>
          <TextField {...reasonField} label="Why is that safe? The reason is recorded." />
          {reason.trim() && !impossible && (
            <p>
              <Button busy={attempt.busy} click={() => attempt.start(submit(true))}>
                {label} anyway
              </Button>
            </p>
          )}
        </details>
      )}
      <Problem of={attempt.problem} />
      <div class="buttons">
        {!refused && !impossible && (
          <Button busy={attempt.busy} main={!bypassWarnings} click={() => attempt.start(submit(false))}>
            {bypassWarnings ? `${label} anyway` : label}
          </Button>
        )}
        <button type="button" onClick={close}>
          {refused || impossible ? 'Close' : 'Cancel'}
        </button>
      </div>
    </section>
  )
}

// BypassWarnings lists the interlocks that would prevent a run if they were not bypassed.
export const BypassWarnings = ({ of }: { of: string[] }) => (
  <ul class="warning bypass-warnings" tabIndex={0} aria-label="Bypassed interlocks">
    {of.map(warning => (
      <li key={warning}>{warning}.</li>
    ))}
  </ul>
)

const BlockerEntry = ({ of }: { of: Blocker }) => (
  <li>
    {of.mark ? <Mark of={of.mark} /> : <span />}
    <Sentence subject={of.subject} what={of.what} todo={of.todo} />
  </li>
)
