import { useSignal } from '@preact/signals'
import { AcknowledgeMany, Answers, nameOf } from './answers'
import { frame, head, order, outage, row } from './connection'
import { List, useSteady } from './list'
import type { Alarm, AlarmsHead, Frame, Notice, Remark, SomeAlarms } from './model'
import { Cause, Priority, Reserved, Sentence } from './parts'
import { addressOf, route, to } from './route'
import { clock, counted } from './text'

export const known = (of: Frame) => of.ready && !of.alarmsProblem && !outage.value

// Counts are the numbers of alarms, on each page.
export const Counts = ({ of }: { of: Frame }) => (
  <a class="counts" href={to(of.site, 'alarms')}>
    {known(of) ? (
      <span class="hidden">{of.alarms.some(count => count) ? 'Alarms:' : 'No alarms'}</span>
    ) : (
      <span class="flag">alarms not known</span>
    )}
    {of.alarms.map((count, index) =>
      count > 0 ? (
        <span key={index} class="count">
          <Priority of={index + 1} blinks={of.unacknowledged[index] > 0} /> {count}
        </span>
      ) : (
        known(of) && <span key={index} class="count" />
      ),
    )}
  </a>
)

// Banner has the alarm that needs the operator first. It stays on the screen, so the lists need not move an alarm into sight.
export function Banner({ of }: { of: Frame }) {
  const alarm = of.banner
  if (!alarm)
    return (
      <aside class="pinned banner dim" aria-label="First alarm">
        {of.ready && 'No alarm is active.'}
      </aside>
    )
  return (
    <aside class={`pinned banner p${alarm.priority}`} aria-label="First alarm">
      <Priority of={alarm.priority} blinks={alarm.state === 'Unacknowledged'} />
      <Reserved name="news">
        <Sentence subject={`${alarm.summary}.`} todo={alarm.instruction} />
      </Reserved>
      <a href={addressOf(of.site, alarm.link ?? 'alarms')}>Show</a>
    </aside>
  )
}

// groupsOf returns the alarms of each group, by the name of its first alarm.
function groupsOf(alarms: Alarm[]) {
  const groups = new Map<string, Alarm[]>()
  for (const alarm of alarms) {
    const name = alarm.group ?? alarm.name
    const members = groups.get(name) ?? []
    groups.set(name, members)
    if (alarm.group) members.push(alarm)
    else members.unshift(alarm)
  }
  return groups
}

export function Alarms() {
  const now = frame.value!
  const search = useSignal(route.value.item)
  // chosen has the groups that the user has opened.
  const chosen = useSignal<Record<string, boolean>>({})
  const text = search.value.toLowerCase()
  const all = useSteady(order.value).map(key => row<Alarm>(key)!.value)
  const found = all
    .filter(alarm => [alarm.unit, alarm.subject, alarm.summary, alarm.details, alarm.consequences].join(' ').toLowerCase().includes(text))
    .map(alarm => (text ? { ...alarm, group: undefined } : alarm))
  const listed = found.filter(alarm => alarm.state !== 'Shelved')
  const shelved = found.filter(alarm => alarm.state === 'Shelved')
  const { suppressed } = head.value as AlarmsHead

  const lines = new Map<string, preact.JSX.Element>()
  const ofMachines: Alarm[] = []
  for (const [name, members] of groupsOf(listed)) {
    if (members[0].machine) {
      ofMachines.push(...members)
      continue
    }
    const [first, ...others] = members
    lines.set(first.name, <AlarmLine alarm={first} />)
    if (!others.length) continue
    const open = chosen.value[name] ?? false
    const toggle = () => {
      chosen.value = { ...chosen.value, [name]: !open }
    }
    lines.set(`group ${name}`, <Group first={first} others={others} open={open} toggle={toggle} />)
    if (open) for (const alarm of others) lines.set(alarm.name, <AlarmLine alarm={alarm} member />)
  }
  return (
    <>
      <section class="panel">
        <div class="line wraps">
          <h1>Alarms</h1>
          {listed.length > 0 && (
            <span class="dim">
              {counted(listed.length, 'alarm')}, {listed.filter(alarm => alarm.state !== 'Acknowledged').length} not acknowledged
            </span>
          )}
          <span class="space" />
          <input
            type="search"
            aria-label="Search alarms"
            placeholder="Search"
            value={search.value}
            onInput={event => {
              search.value = event.currentTarget.value
            }}
          />
          <AcknowledgeMany alarms={listed}>{text ? 'Acknowledge these' : 'Acknowledge all'}</AcknowledgeMany>
        </div>
        {!listed.length && (
          <p class="empty">{!known(now) ? 'The alarms are not known.' : text ? 'No alarm matches.' : 'There are no alarms.'}</p>
        )}
        <List keys={[...lines.keys()]} size={() => 42} label="Alarms, the most urgent first">
          {key => lines.get(key)}
        </List>
      </section>
      {ofMachines.length > 0 && (
        <section class="panel">
          <h2>Machines</h2>
          <AlarmLines of={ofMachines} label="Alarms of machines" />
        </section>
      )}
      {shelved.length > 0 && (
        <section class="panel">
          <h2>Shelved: {counted(shelved.length, 'alarm')}</h2>
          <AlarmLines of={shelved} label="Shelved alarms" />
        </section>
      )}
      {suppressed && (
        <details class="panel">
          <summary>Out of service or suppressed by design: {suppressed.length}</summary>
          <Notices of={suppressed} label="What cannot raise an alarm now" />
        </details>
      )}
    </>
  )
}

// Group opens the other alarms of a group. They have the priority of the first one.
function Group({ first, others, open, toggle }: { first: Alarm; others: Alarm[]; open: boolean; toggle: () => void }) {
  const waiting = others.some(alarm => alarm.state === 'Unacknowledged')
  return (
    <div class="group">
      <button type="button" class="plain" aria-expanded={open} onClick={toggle}>
        {open ? '▾' : '▸'} {counted(others.length, 'similar alarm')}
      </button>
      {!open && <Priority of={first.priority} blinks={waiting} hollow={Boolean(first.ended)} />}
      <span class="space" />
      <span class="do">
        <AcknowledgeMany alarms={[first, ...others]}>Acknowledge group</AcknowledgeMany>
      </span>
    </div>
  )
}

const remarkOf = ({ user, reason }: Remark) => `by ${user}${reason ? `: ${reason}` : ''}`

function stateOf({ state, shelved, acknowledged }: Alarm) {
  if (shelved) return `Shelved until ${clock(shelved.time)} ${remarkOf(shelved)}`
  if (state === 'Acknowledged' && acknowledged) return `Acknowledged ${remarkOf(acknowledged)}`
  return state === 'Returned' ? 'Ended, not acknowledged' : state
}

function AlarmLine({ alarm, member }: { alarm: Alarm; member?: boolean }) {
  const { since, ended, count = 1 } = alarm
  const summary = <b>{alarm.summary}.</b>
  return (
    <div class={member ? 'alarm member' : 'alarm'}>
      <Priority of={alarm.priority} blinks={alarm.state === 'Unacknowledged'} hollow={Boolean(ended || alarm.shelved)} />
      <div>
        <div>{alarm.link ? <a href={addressOf(frame.value!.site, alarm.link)}>{summary}</a> : summary}</div>
        {!ended && <span class={alarm.shelved ? 'dim' : 'todo'}> {alarm.instruction}</span>}
        <small class="dim">{[nameOf(alarm), alarm.details].filter(part => part).join(' · ')}</small>
        <Consequences of={alarm} />
      </div>
      <span>
        {stateOf(alarm)}
        <small class="dim">
          {since && (ended ? `${clock(since)} to ${clock(ended)}` : `since ${clock(since)}`)}
          {count > 1 && ` · ${count} times`}
        </small>
      </span>
      <Answers alarm={alarm} />
    </div>
  )
}

// Consequences are the alarms that a cause suppresses.
function Consequences({ of: { consequences = [], consequenceCount = 0 } }: { of: Alarm }) {
  if (!consequenceCount) return null
  const unlisted = consequenceCount - consequences.length
  return (
    <Cause what={`Suppresses ${counted(consequenceCount, 'alarm')}`} details={[...consequences, unlisted ? `and ${unlisted} more` : '']} />
  )
}

function AlarmLines({ of, label }: { of: Alarm[]; label: string }) {
  const byName = new Map(of.map(alarm => [alarm.name, alarm]))
  return (
    <ul aria-label={label}>
      {useSteady([...byName.keys()]).map(name => (
        <li key={name}>
          <AlarmLine alarm={byName.get(name)!} />
        </li>
      ))}
    </ul>
  )
}

// urgencyOf returns the class of a panel with some alarms.
export function urgencyOf({ alarms }: SomeAlarms) {
  const first = alarms?.[0]
  return first && !first.ended && !first.shelved ? `urgent${first.priority}` : ''
}

// AlarmsInBrief are the first alarms of a Unit, or of those that affect no Unit.
export function AlarmsInBrief({ of, label, unit }: { of: SomeAlarms; label: string; unit?: string }) {
  if (!of.alarms?.length) return null
  return (
    <div class="brief">
      <AlarmLines of={of.alarms} label={label} />
      {of.moreAlarms && (
        <p>
          <a href={to(frame.value!.site, 'alarms', unit)}>{counted(of.moreAlarms, 'more alarm')}</a>
        </p>
      )}
    </div>
  )
}

// Notices are no alarms, so they have no sign and no colour.
export const Notices = ({ of, label }: { of: Notice[]; label: string }) => (
  <ul class="notices" aria-label={label}>
    {of.map(notice => (
      <li key={`${notice.subject} ${notice.what}`}>
        <Sentence subject={notice.subject} what={notice.what} todo={notice.until ? `Until ${clock(notice.until)}.` : notice.todo} />
        <span class="space" />
        <a class="button" href={addressOf(frame.value!.site, notice.link)} aria-label={`Show ${notice.subject}`}>
          Show
        </a>
      </li>
    ))}
  </ul>
)
