import { useSignal } from '@preact/signals'
import { useRef } from 'preact/hooks'
import { NextSteps, withoutAdvice } from './advice'
import { AlarmsInBrief, known } from './alarms'
import { Hold } from './buttons'
import { Review } from './command'
import { frame, head, now, order, outage, row } from './connection'
import { Contained } from './contained'
import { Control, manualRemark, mayWrite } from './controls'
import { Recent, Timeline } from './history'
import { List } from './list'
import { Progress, Rules } from './logic'
import type { DeviceChain, AllowedCommand, TagValue, UnitHead } from './model'
import { ActiveOverrides, OverrideButton } from './overrides'
import { Cause, Mark, Search, Sentence, State } from './parts'
import { route, to, toJournal } from './route'
import { age, clock, counted, lastKnown, shortName, since } from './text'
import { Chart, mostCurves, Periods, SmallTrend, type TrendProps } from './trend'
import { read } from './trends'
import { BriefValue, KeyValue, Value } from './value'

export function Unit() {
  const unit = head.value as UnitHead
  const { site } = frame.value!
  const { command } = route.value
  return (
    <>
      {unit.missing ? <p class="empty">{unit.missing}</p> : <Title unit={unit} site={site} />}
      <Contained>{command && <Review key={command} site={site} unit={unit} label={command} />}</Contained>
      <Contained>{!unit.missing && <Desk key={unit.name} unit={unit} site={site} />}</Contained>
    </>
  )
}

function Title({ unit, site }: { unit: UnitHead; site: string }) {
  const unsafeFor = since(unsafeAlarm(unit)?.since)
  return (
    <header class={`panel title ${unit.notSafe ? 'unsafe' : unit.manualUntil ? 'by-hand' : ''}`}>
      <div class="name">
        <h1>{unit.name}</h1>
        <span class="dim">{unit.description}</span>
      </div>
      <div class="state">
        <State of={unit} />
        <small>
          {unit.since ? <>for {since(unit.since)}</> : null}
          {unit.notSafe && <b> · NOT SAFE{unsafeFor && ` for ${unsafeFor}`}</b>}
          {unit.run && (
            <>
              {' · '}
              <a href={toJournal(site, { run: unit.run })}>{unit.batch ? `Batch ${unit.batch}` : 'Run report'}</a>
            </>
          )}
        </small>
      </div>
      <div class="commands">
        {unit.commands
          ?.filter(command => !['CLEAR', 'MANUAL RESET'].includes(command.label) && !command.blocked)
          .map(command => (
            <span key={command.label} class={command.label}>
              <Send unit={unit} command={command} site={site} />
            </span>
          ))}
      </div>
      {unit.manualUntil && <Watched key={unit.name} unit={unit} />}
    </header>
  )
}

const unsafeAlarm = (unit: UnitHead) => unit.alarms?.find(alarm => alarm.notSafe)

// Watched has the values that stay in view during a manual run on a narrow screen: those of tolerated interlocks, and the key values.
function Watched({ unit }: { unit: UnitHead }) {
  const tolerated = unit.interlocks?.filter(interlock => interlock.tolerated).map(interlock => interlock.tag) ?? []
  // A value stays when its interlock clears. Otherwise the switches below would move under the finger.
  const names = useRef(new Set<string>()).current
  for (const name of [...tolerated, ...(unit.keyValues ?? [])]) names.add(name)
  return (
    <div class="watched">
      {[...names].map(
        name => order.value.includes(name) && <BriefValue key={name} tag={row<TagValue>(name)!.value} old={!unit.tagsCurrent} />,
      )}
    </div>
  )
}

// Desk has the parts of the page. The parts that grow are at the ends of its columns.
function Desk({ unit, site }: { unit: UnitHead; site: string }) {
  // The chart has the key values until the user chooses.
  const chosen = useSignal<string[] | null>(null)
  const tags = new Set(order.value)
  const charted = (chosen.value ?? unit.keyValues ?? []).filter(key => tags.has(key) && row<TagValue>(key)!.peek().type !== 'string')
  const trends = {
    unit: unit.name,
    events: unit.history.events ?? [],
    old: !unit.tagsCurrent || outage.value !== null,
    toggle: (tag: string) => {
      chosen.value = charted.includes(tag) ? charted.filter(key => key !== tag) : [...charted, tag].slice(-mostCurves)
    },
  }
  return (
    <div class={unit.manualUntil ? 'desk by-hand' : 'desk'}>
      <div class="side">
        <Now unit={unit} site={site} />
        <Devices devices={unit.devices ?? []} site={site} />
        <Recent of={unit.history} unit={unit.name} />
      </div>
      <div class="process">
        {unit.keyValues && (
          <section class="panel keys" aria-label="Key values">
            {unit.keyValues.map(key => tags.has(key) && <Key key={key} name={key} unit={unit} />)}
          </section>
        )}
        <section class="panel">
          <div class="line wraps">
            <h2>Trends</h2>
            <span class="space" />
            <Periods />
          </div>
          {charted.length > 0 ? <Chart names={charted} {...trends} /> : <p class="dim">Click the small trend of a tag to show it here.</p>}
        </section>
        <Rules unit={unit} />
        <Timeline of={unit.history} />
      </div>
      <Tags unit={unit} charted={charted} trends={trends} />
    </div>
  )
}

const Key = ({ name, unit }: { name: string; unit: UnitHead }) => (
  <KeyValue unit={unit.name} tag={row<TagValue>(name)!.value} old={!unit.tagsCurrent} />
)

// Now has all that comes and goes, beginning with the next steps and their cause. It is as high as its text.
function Now({ unit, site }: { unit: UnitHead; site: string }) {
  const safe = unit.safeState
  return (
    <section class={`panel now ${unit.priority ? `urgent${unit.priority}` : ''}`} aria-label="What needs attention">
      {unit.notSafe && <WhyNotSafe unit={unit} />}
      {unit.onInIdle && <b class="warning">{unit.onInIdle} Interlocks do not stop equipment in Idle.</b>}
      <NextSteps unit={unit} site={site} />
      {unit.pendingStops?.map(text => (
        <p class="override" key={text}>
          <b>Pending stop:</b> {text}.
        </p>
      ))}
      {unit.failedStop && (
        <p class="warning">
          <b>The stop needs attention.</b> {unit.failedStop}
        </p>
      )}
      {!unit.fromAlarm && unit.what && (
        <p class="line">
          {unit.mark && <Mark of={unit.mark} />}
          <Sentence subject={unit.subject} what={unit.what} />
        </p>
      )}
      {safe?.open && !unit.notSafe && <p class="warning">{safe.sentence}</p>}
      <AlarmsInBrief of={withoutAdvice(unit)} label={`Alarms of ${unit.name}`} unit={unit.name} />
      {!unit.alarms?.length && <p class="dim">{known(frame.value!) ? 'The Unit has no alarm.' : 'Its alarms are not known.'}</p>}
      {safe?.sentence && !safe.open && <p>{safe.sentence}</p>}
      {!unit.tagsCurrent && order.value.length > 0 && !outage.value && (
        <p class="warning" role="status">
          The runtime does not respond. These are the last known values.
        </p>
      )}
      {unit.tagsProblem && <p class="warning">{unit.tagsProblem}</p>}
      {unit.lostDevices?.map(({ name, tags, problem, message }) => (
        <div key={name} class="warning">
          <Cause what={`${name} has no current value for ${counted(tags, 'tag')}.`} details={[problem, message]} />
        </div>
      ))}
      <ActiveOverrides of={unit} />
      {unit.sequence && <Progress of={unit.sequence} unit={unit} />}
    </section>
  )
}

// WhyNotSafe has the reason, and the present values of the tags that contradict the stop.
function WhyNotSafe({ unit }: { unit: UnitHead }) {
  // The alarm can be older than the safe state, but only the alarm reports an overdue pending stop.
  const { open, sentence } = unit.safeState ?? {}
  const reason = open && !unit.pendingStops ? sentence : (unsafeAlarm(unit)?.details ?? sentence)
  // An old value can be the safe one, which would contradict the reason.
  const current = unit.tagsCurrent ? order.value.map(name => row<TagValue>(name)!.value).filter(tag => tag.unsafe) : []
  return (
    <div class="why">
      <b>{reason}</b>
      {current.map(tag => (
        <BriefValue key={tag.name} tag={tag} old={false} />
      ))}
    </div>
  )
}

// Send is a button for a command. Only HOLD is sent at once. It is emphasized, as is the command that makes the Unit safe.
function Send({ unit, command, site }: { unit: UnitHead; command: AllowedCommand; site: string }) {
  if (command.name === 'HOLD') return <Hold unit={unit.name} main />
  return (
    <a class={unit.notSafe && unit.command === command.label ? 'button main' : 'button'} href={to(site, 'unit', unit.name, command.label)}>
      {command.label}
    </a>
  )
}

function Devices({ devices, site }: { devices: DeviceChain[]; site: string }) {
  if (!devices.length) return null
  return (
    <section class="panel devices">
      <h2>Devices</h2>
      <ul>
        {devices.map(device => (
          <li key={device.name}>
            <span>
              <a href={to(site, 'devices', device.name)}>
                <b>{device.name}</b>
              </a>{' '}
              <span class="dim">{lastKnown(device.state)}</span>
              {device.timedOverrides ? <ActiveOverrides of={device} /> : <small>{device.what}</small>}
              <small class="dim">
                {[
                  device.description,
                  device.endpoint,
                  device.controller && `Controller ${device.controller}`,
                  device.node && `node ${device.node}`,
                ]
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
            {device.mark && <Mark of={device.mark} />}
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
  // A manual run has its controls first, beginning with those that can clear an interlock.
  const controls: string[] = []
  const clearing: string[] = []
  for (const key of order.value) {
    const tag = row<TagValue>(key)!.peek()
    if (text && ![key, tag.module, tag.description].join(' ').toLowerCase().includes(text)) continue
    if (unit.manualUntil && mayWrite({ tag, unit })) {
      const group = unit.interlocks?.some(({ allows }) => allows?.includes(key)) ? clearing : controls
      group.push(key)
      continue
    }
    if (!headings.has(moduleOf(key))) keys.push(moduleOf(key))
    headings.set(moduleOf(key), tag.module)
    keys.push(key)
  }
  return (
    <section class="panel tags">
      {unit.manualUntil ? <TimeLeft since={unit.since ?? now.value} until={unit.manualUntil} /> : null}
      <div class="line">
        <h2>Tags</h2>
        <span class="space" />
        {unit.mayBeginOverride && <OverrideButton name={unit.name} type="Unlock" step="begin" />}
        {order.value.length > 12 && <Search of={search} label="Search tags" />}
      </div>
      {!order.value.length && <p class="dim">{unit.tagsCurrent ? 'The Unit has no tags.' : 'Waiting for the Unit runtime.'}</p>}
      <List keys={[...clearing, ...controls, ...keys]} size={key => (headings.has(key) ? 38 : 46)} sight={read} label="Tags">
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

const TimeLeft = ({ since, until }: { since: number; until: number }) => (
  <p class="time-left">
    <b>Manual run: {age(until - now.value)} left.</b>
    <progress aria-label="Time left" max={until - since} value={until - now.value} />
    <small class="dim">At {clock(until)} the Unit is held. Controls show commands, and values show what the device reports.</small>
  </p>
)

type RowProps = { name: string; unit: UnitHead; charted: boolean; trends: TrendProps }

function TagRow({ name, unit, charted, trends }: RowProps) {
  const tag = row<TagValue>(name)?.value
  if (!tag) return null
  const writes = mayWrite({ tag, unit })
  const hasTrend = tag.type !== 'string' && tag.role !== 'Watchdog'
  const remark = writes && unit.manualUntil ? manualRemark({ tag, unit }) : ''
  return (
    <div class="tag">
      <div class="name">
        {tag.description ?? shortName(tag)}
        {tag.problem && !tag.lost ? (
          <Cause what={tag.problem} details={[name, tag.status, tag.message]} />
        ) : (
          <small class="dim">{name}</small>
        )}
      </div>
      {remark ? <span class="remark">{remark}</span> : hasTrend && <SmallTrend tag={tag} chosen={charted} {...trends} />}
      <Value tag={tag} old={!unit.tagsCurrent} />
      {tag.role && tag.role !== 'Watchdog' && (
        <div class="control">{writes ? <Control tag={tag} unit={unit} /> : <small class="dim">{tag.role}</small>}</div>
      )}
    </div>
  )
}
