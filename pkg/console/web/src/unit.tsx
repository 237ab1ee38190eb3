import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { AlarmsInBrief, known, urgencyOf } from './alarms'
import { act, frame, head, order, outage, row, sendCommand } from './connection'
import { isBool } from './curve'
import { Recent, Timeline } from './history'
import { List, narrow } from './list'
import { Completion, Interlocks, Planned, Progress, Safety } from './logic'
import type { DeviceChain, AllowedCommand, Blocker, TagValue, UnitHead } from './model'
import { Act, Cause, Field, Mark, Reserved, Sentence, Value } from './parts'
import { openIfStillHere, route, to, toJournal } from './route'
import { shortName, since } from './text'
import { Chart, mostCurves, Periods, SmallTrend, type TrendProps } from './trend'
import { read } from './trends'

export function Unit() {
  const unit = head.value as UnitHead
  const { site } = frame.value!
  const name = route.value.item
  if (unit.missing)
    return (
      <p class="empty">
        There is no Unit {name} in {site}.
      </p>
    )
  const chosen = unit.commands?.find(command => command.name === route.value.command)
  return (
    <>
      <header class="title">
        <div class="name">
          <h1>{unit.name}</h1>
          {unit.description && <span class="dim">{unit.description}</span>}
        </div>
        <Reserved name="state">
          <b>{unit.state}</b>
          {unit.since ? <> for {since(unit.since)}</> : null}
          {unit.run && (
            <div class="long">
              <a href={toJournal(site, { run: unit.run })}>Run {unit.run}</a>
            </div>
          )}
        </Reserved>
        <div class="commands">
          {unit.commands?.map(command => (
            <span key={command.name} class={command.name}>
              <Send unit={unit.name} command={command} site={site} />
            </span>
          ))}
        </div>
      </header>
      {chosen && <Review key={chosen.name} unit={unit} command={chosen} site={site} />}
      <Desk key={unit.name} unit={unit} site={site} />
    </>
  )
}

// Desk has the parts of the page. The parts that grow are at the ends of its columns.
function Desk({ unit, site }: { unit: UnitHead; site: string }) {
  // The chart has the key values until the user chooses.
  const chosen = useSignal<string[] | null>(null)
  const tags = new Set(order.value)
  const charted = (chosen.value ?? unit.keyValues ?? []).filter(key => tags.has(key) && row<TagValue>(key)!.peek().type !== 'string')
  const trends = {
    events: unit.history.events ?? [],
    old: !unit.tagsCurrent || outage.value !== null,
    toggle: (tag: string) => {
      chosen.value = charted.includes(tag) ? charted.filter(key => key !== tag) : [...charted, tag].slice(-mostCurves)
    },
  }
  return (
    <div class="desk">
      <Now unit={unit} />
      <Tags unit={unit} charted={charted} trends={trends} />
      <div class="past">
        <section class="panel trends">
          <div class="line wraps">
            <h2>Trends</h2>
            <Periods />
          </div>
          {charted.length > 0 ? <Chart names={charted} {...trends} /> : <p class="dim">Click the small trend of a tag to show it here.</p>}
        </section>
        <Timeline of={unit.history} />
      </div>
      <div class="side">
        {unit.interlocks && <Interlocks of={unit.interlocks} unit={unit} />}
        <Completion unit={unit} />
        {unit.safeState && <Safety of={unit.safeState} unit={unit} />}
        <Devices devices={unit.devices ?? []} site={site} />
        <Recent of={unit.history} unit={unit.name} />
      </div>
    </div>
  )
}

// Now has all that comes and goes: alarms, what the Unit waits for, and the sequence that runs.
function Now({ unit }: { unit: UnitHead }) {
  const held = order.value.filter(key => row<TagValue>(key)?.value.before !== undefined)
  const restore = () =>
    act({
      write: {
        unit: unit.name,
        values: Object.fromEntries(held.map(key => [key, row<TagValue>(key)!.value.before!])),
        reason: 'setpoints restored after a hold',
      },
    })
  return (
    <Reserved name={`panel now ${urgencyOf(unit)}`}>
      <div>
        {!unit.tagsCurrent && order.value.length > 0 && !outage.value && (
          <p class="warning" role="status">
            The runtime does not answer. These are the last known values.
          </p>
        )}
        {unit.tagsProblem && <p class="warning">{unit.tagsProblem}</p>}
        {!unit.priority && unit.what && (
          <p class="line">
            {unit.mark && <Mark of={unit.mark} />}
            <Sentence subject={unit.subject} what={unit.what} />
          </p>
        )}
        {unit.write && unit.state === 'Running' && held.length > 0 && (
          <p>
            <Act run={restore}>Restore {held.length === 1 ? 'the value' : `${held.length} values`} from before the hold</Act>
          </p>
        )}
        <AlarmsInBrief of={unit} label={`Alarms of ${unit.name}`} unit={unit.name} />
        {!unit.alarms?.length && <p class="dim">{known(frame.value!) ? 'The Unit has no alarm.' : 'Its alarms are not known.'}</p>}
      </div>
      {unit.sequence && <Progress of={unit.sequence} unit={unit} />}
    </Reserved>
  )
}

// Send is a button for a command. Only HOLD is sent at once.
function Send({ unit, command, site }: { unit: string; command: AllowedCommand; site: string }) {
  if (command.name === 'HOLD')
    return (
      <Act main run={() => sendCommand({ unit, name: 'HOLD' })}>
        HOLD
      </Act>
    )
  return (
    <a class="button" href={to(site, 'unit', unit, command.name)}>
      {command.name}
    </a>
  )
}

// Review shows what a command does, and the problems that prevent it, before it is sent.
function Review({ unit, command, site }: { unit: UnitHead; command: AllowedCommand; site: string }) {
  const reason = useSignal('')
  const run = useSignal('')
  const title = useRef<HTMLHeadingElement>(null)
  useEffect(() => title.current?.focus(), [])
  const blockers = command.starts ? (unit.blockers ?? []) : []
  const close = openIfStillHere(to(site, 'unit', unit.name))
  const send = (override: boolean) =>
    sendCommand({ unit: unit.name, name: command.name, reason: reason.value, override, run: run.value }).then(close)
  const keeps = (key: string) => row<TagValue>(key)?.value.before !== undefined
  const unsafe = command.name === 'RESET' && unit.safeState?.open
  const overridable = blockers.length > 0 && unit.override && blockers.every(found => found.overridable)
  const kept = command.to === 'Running' ? order.value.filter(keeps).length : 0
  return (
    <section
      class="panel review"
      aria-labelledby="review"
      onKeyDown={event => {
        if (event.key === 'Escape') close()
      }}
    >
      <h2 id="review" ref={title} tabIndex={-1}>
        {command.name} {unit.name}?
      </h2>
      <p>
        {unit.state} → <b>{command.to}</b>.
        {kept > 0 && ` ${kept === 1 ? '1 tag keeps its hold value' : `${kept} tags keep their hold values`} until you write another one.`}
        {(command.name === 'STOP' || command.name === 'ABORT') &&
          ' The Unit sends its hold values and stop commands. Before the next START the Unit needs a RESET.'}
      </p>
      {command.steps && <Planned command={command.name} steps={command.steps} />}
      {command.starts && unit.bypassed && <p class="warning">Bypassed interlocks: {unit.bypassed.join(', ')}.</p>}
      {unsafe && <p class="warning">RESET ends the supervision of the safe state, but {unit.safeState?.message}.</p>}
      {command.starts &&
        (blockers.length ? (
          <>
            <h3>{command.name} is refused until these problems are solved</h3>
            <ul class="entries">
              {blockers.map(found => (
                <Problem key={`${found.subject}${found.what}`} of={found} />
              ))}
            </ul>
            {unit.unlistedBlockers && <p>The Unit has {unit.unlistedBlockers} more problems.</p>}
          </>
        ) : (
          !unsafe && <p>{command.name} is possible. Check the equipment first.</p>
        ))}
      {command.name === 'START' && (!blockers.length || overridable) && <Field of={run} label="Batch id (optional)" most={64} />}
      {!blockers.length && <Field of={reason} label="Reason (optional)" />}
      {overridable && (
        <details>
          <summary>Ignore these problems</summary>
          <Field of={reason} label="Why is that safe? The reason is recorded." />
          {reason.value.trim() && (
            <p>
              <Act run={() => send(true)}>{command.name} anyway</Act>
            </p>
          )}
        </details>
      )}
      <div class="buttons">
        {!blockers.length && (
          <Act main run={() => send(false)}>
            {command.name}
          </Act>
        )}
        <button type="button" onClick={close}>
          {blockers.length ? 'Close' : 'Cancel'}
        </button>
      </div>
    </section>
  )
}

const Problem = ({ of }: { of: Blocker }) => (
  <li>
    {of.mark ? <Mark of={of.mark} /> : <span />}
    <Sentence subject={of.subject} what={of.what} todo={of.todo} />
  </li>
)

function Devices({ devices, site }: { devices: DeviceChain[]; site: string }) {
  if (!devices.length) return null
  return (
    <section class="panel">
      <h2>Devices</h2>
      <ul class="entries">
        {devices.map(device => (
          <li key={device.name}>
            {device.mark ? <Mark of={device.mark} /> : <span />}
            <span>
              <a href={to(site, 'devices', device.name)}>
                <b>{device.name}</b>
              </a>{' '}
              {device.what || device.state}
              {device.description && <small class="dim">{device.description}</small>}
              <small class="dim">
                {[device.endpoint, device.controller && `Controller ${device.controller}`, device.node && `node ${device.node}`]
                  .filter(part => part)
                  .join(' · ')}
                {device.machine && (
                  <>
                    {' '}
                    · <a href={to(site, 'machines', device.machine)}>machine</a>
                  </>
                )}
              </small>
            </span>
          </li>
        ))}
      </ul>
    </section>
  )
}

const moduleOf = (tag: string) => tag.slice(0, tag.indexOf('/'))

function Tags({ unit, charted, trends }: { unit: UnitHead; charted: string[]; trends: TrendProps }) {
  const search = useSignal('')
  const text = search.value.toLowerCase()
  // headings has the description of each ControlModule. The tags are sorted by their ControlModules.
  const headings = new Map<string, string | undefined>()
  const keys: string[] = []
  for (const key of order.value) {
    const { module, description } = row<TagValue>(key)!.peek()
    if (text && ![key, module, description].join(' ').toLowerCase().includes(text)) continue
    if (!headings.has(moduleOf(key))) keys.push(moduleOf(key))
    headings.set(moduleOf(key), module)
    keys.push(key)
  }
  return (
    <section class="panel tags">
      <div class="line">
        <h2>Tags</h2>
        <span class="space" />
        {order.value.length > 12 && (
          <input
            type="search"
            aria-label="Search tags"
            placeholder="Search"
            value={search.value}
            onInput={event => {
              search.value = event.currentTarget.value
            }}
          />
        )}
      </div>
      {!order.value.length && <p class="dim">{unit.tagsCurrent ? 'The Unit has no tags.' : 'Waiting for the runtime of the Unit.'}</p>}
      <List keys={keys} size={key => (headings.has(key) ? 36 : narrow.value ? 92 : 47)} sight={read} label="Tags">
        {key =>
          headings.has(key) ? (
            <h3 class="module">
              {headings.get(key) ?? key} {headings.get(key) && <span class="dim">{key}</span>}
            </h3>
          ) : (
            <TagRow name={key} unit={unit} charted={charted.includes(key)} trends={trends} />
          )
        }
      </List>
    </section>
  )
}

const wordFor = (tag: TagValue, value: string) => tag.texts?.[{ false: '0', true: '1' }[value] ?? value] ?? value

type RowProps = { name: string; unit: UnitHead; charted: boolean; trends: TrendProps }

function TagRow({ name, unit, charted, trends }: RowProps) {
  const tag = row<TagValue>(name)?.value
  const edits = useSignal(false)
  if (!tag) return null
  const close = () => {
    edits.value = false
  }
  const writes = unit.write && (unit.state === 'Running' || (unit.onlyParameters && tag.parameter))
  const note = tag.before !== undefined ? `hold value, was ${wordFor(tag, tag.before)}` : (tag.outside ?? (tag.parameter && 'parameter'))
  return (
    <div class="tag">
      <span class="name">
        {tag.description ?? shortName(tag)}
        <small class="dim">{name}</small>
      </span>
      {tag.type === 'string' ? <span /> : <SmallTrend tag={tag} chosen={charted} {...trends} />}
      {edits.value && writes ? (
        <Setpoint tag={tag} unit={unit.name} close={close} />
      ) : (
        <>
          <Value tag={tag} old={!unit.tagsCurrent} />
          <div class="remark dim">{tag.problem ? <Cause what={tag.problem} details={[tag.status, tag.message]} /> : note}</div>
          {writes && tag.writable && (
            <button
              type="button"
              aria-label={`Write ${name}`}
              onClick={() => {
                edits.value = true
              }}
            >
              Write
            </button>
          )}
        </>
      )}
    </div>
  )
}

// Setpoint writes a value. The server decides whether it is allowed.
function Setpoint({ tag, unit, close }: { tag: TagValue; unit: string; close: () => void }) {
  const value = useSignal(tag.before ?? tag.value)
  const reason = useSignal('')
  const input = useRef<HTMLInputElement & HTMLSelectElement>(null)
  useEffect(() => {
    input.current?.focus()
    input.current?.select?.()
  }, [])
  const problem = useSignal('')
  const busy = useSignal(false)
  const send = async (event: Event) => {
    event.preventDefault()
    busy.value = true
    try {
      await act({ write: { unit, values: { [tag.name]: value.value }, reason: reason.value } })
      close()
    } catch (error) {
      problem.value = (error as Error).message
    }
    busy.value = false
  }
  const set = (event: Event) => {
    value.value = (event.currentTarget as HTMLInputElement).value
  }
  const choices = isBool(tag) ? { false: wordFor(tag, 'false'), true: wordFor(tag, 'true') } : tag.texts
  const range =
    tag.low !== undefined && tag.high !== undefined
      ? `${tag.low} to ${tag.high}`
      : tag.low !== undefined
        ? `at least ${tag.low}`
        : tag.high !== undefined
          ? `at most ${tag.high}`
          : ''
  return (
    <form
      class="setpoint"
      onSubmit={send}
      onKeyDown={event => {
        if (event.key === 'Escape') close()
      }}
    >
      {choices && Object.keys(choices).length ? (
        <select ref={input} aria-label={`New value of ${tag.name}`} value={value.value} onChange={set}>
          {Object.entries(choices).map(([key, text]) => (
            <option key={key} value={key}>
              {text}
            </option>
          ))}
        </select>
      ) : (
        <input
          ref={input}
          type="text"
          inputMode={tag.type === 'string' ? 'text' : 'decimal'}
          aria-label={`New value of ${tag.name}${range && `, ${range}`}`}
          value={value.value}
          onInput={set}
        />
      )}
      <span class="dim">
        {tag.unit} {range && `(${range})`}
      </span>
      <Field of={reason} label="Reason (optional)" />
      <button type="submit" class="main" aria-busy={busy.value}>
        Write
      </button>
      <button type="button" onClick={close}>
        Cancel
      </button>
      {problem.value && (
        <span class="problem" role="alert">
          {problem.value}
        </span>
      )}
    </form>
  )
}
