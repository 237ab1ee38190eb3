import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { AlarmsInBrief, known, urgencyOf } from './alarms'
import { labelOf, Review } from './command'
import { act, frame, head, now, order, outage, row, sendCommand } from './connection'
import { isBool } from './curve'
import { Recent, Timeline } from './history'
import { List, narrow } from './list'
import { Completion, Interlocks, Parameters, Progress, Safety, TimedOverrides } from './logic'
import type { DeviceChain, AllowedCommand, TagValue, UnitHead } from './model'
import { Act, Cause, Field, Mark, Reserved, Sentence, Value } from './parts'
import { route, to, toJournal } from './route'
import { age, clock, shortName, since } from './text'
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
  const chosen = unit.commands?.find(command => labelOf(command) === route.value.command)
  return (
    <>
      <header class="title">
        <div class="name">
          <h1>{unit.name}</h1>
          {unit.description && <span class="dim">{unit.description}</span>}
        </div>
        <Reserved name="state">
          <b>{unit.state}</b> {unit.manualUntil ? <b class="manual">MANUAL</b> : null}
          {unit.since ? <> for {since(unit.since)}</> : null} {unit.unlocked && <span class="flag">unlocked</span>}
          {unit.run && (
            <div class="long">
              <a href={toJournal(site, { run: unit.run })}>{unit.batch ? `Batch ${unit.batch}` : `Run ${unit.run}`}</a>
            </div>
          )}
        </Reserved>
        <div class="commands">
          {unit.commands
            ?.filter(command => !command.manual && command.name !== 'CLEAR')
            .map(command => (
              <span key={command.name} class={command.name}>
                <Send unit={unit.name} command={command} site={site} />
              </span>
            ))}
        </div>
      </header>
      {chosen && <Review key={labelOf(chosen)} unit={unit} command={chosen} site={site} />}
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
      <Now unit={unit} site={site} />
      <Tags unit={unit} site={site} charted={charted} trends={trends} />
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
        <Parameters unit={unit} />
        <Completion unit={unit} />
        {unit.safeState && <Safety of={unit.safeState} unit={unit} />}
        <TimedOverrides unit={unit} />
        <Devices devices={unit.devices ?? []} site={site} />
        <Recent of={unit.history} unit={unit.name} />
      </div>
    </div>
  )
}

// Now has all that comes and goes: alarms, what the Unit waits for, and the sequence that runs.
function Now({ unit, site }: { unit: UnitHead; site: string }) {
  const clear = unit.commands?.find(command => command.name === 'CLEAR')
  return (
    <Reserved name={`panel now ${urgencyOf(unit)}`}>
      <div>
        {unit.manualUntil ? (
          <p class="warning">
            <b>Manual run</b> until {clock(unit.manualUntil)} ({age(unit.manualUntil - now.value)} left). Then the Unit is held.
            {unit.tolerated && ` Tolerated interlocks: ${unit.tolerated.join(', ')}.`}
          </p>
        ) : null}
        {unit.failedStop && (
          <p class="warning">
            <b>Failed stop:</b> {unit.failedStop} {clear && <Send unit={unit.name} command={clear} site={site} />}
          </p>
        )}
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
    <a class="button" href={to(site, 'unit', unit, labelOf(command))}>
      {labelOf(command)}
    </a>
  )
}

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

function Tags({ unit, site, charted, trends }: { unit: UnitHead; site: string; charted: string[]; trends: TrendProps }) {
  const manual = unit.commands?.find(command => command.manual)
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
        {manual && <Send unit={unit.name} command={manual} site={site} />}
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
  const writes = unit.write && tag.role && unit.writableRoles?.includes(tag.role) && !unit.reservedTags?.includes(name)
  const press = () => act({ write: { unit: unit.name, tag: name, value: 'true' } })
  return (
    <div class="tag">
      <span class="name">
        {tag.description ?? shortName(tag)}
        <small class="dim">{name}</small>
      </span>
      {tag.type === 'string' ? <span /> : <SmallTrend tag={tag} chosen={charted} {...trends} />}
      {edits.value && writes ? (
        <WriteForm tag={tag} unit={unit.name} close={close} />
      ) : (
        <>
          <Value tag={tag} old={!unit.tagsCurrent} />
          <div class="remark dim">
            {tag.problem ? <Cause what={tag.problem} details={[tag.status, tag.message]} /> : (tag.outside ?? tag.role)}
          </div>
          {writes &&
            (tag.pulse && isBool(tag) ? (
              <Act label={`Press ${name}`} run={press}>
                Press
              </Act>
            ) : (
              <button
                type="button"
                aria-label={`Write ${name}`}
                onClick={() => {
                  edits.value = true
                }}
              >
                Write
              </button>
            ))}
        </>
      )}
    </div>
  )
}

// WriteForm writes a value. The server decides whether it is allowed.
function WriteForm({ tag, unit, close }: { tag: TagValue; unit: string; close: () => void }) {
  const value = useSignal(tag.value || (isBool(tag) ? 'false' : ''))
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
      await act({ write: { unit, tag: tag.name, value: value.value, reason: reason.value } })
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
