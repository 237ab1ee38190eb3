import { signal, useSignal } from '@preact/signals'
import { AcknowledgeMany, AlarmActions, nameOf } from './actions'
import { Next } from './buttons'
import { delay, frame, head, order, outage, row } from './connection'
import { List, useStableOrder } from './list'
import type { Alarm, AlarmsHead, Frame, Notice, Remark, SomeAlarms } from './model'
import { Cause, lookOf, Priority, Search, Sentence, Sign, State } from './parts'
import { addressOf, route, to } from './route'
import { clock, counted, isLengthy, lastKnown, since } from './text'

// slowDelay is the response time in milliseconds from which the banner reports a slow cluster.
const slowDelay = 2000

export const known = (of: Frame) => of.ready && !of.alarmsProblem && !outage.value

// quiet is the text for a site without an alarm that needs an operator.
function quiet({ site, shelved, empty }: Frame) {
  if (empty) return `${site} has no Units, devices or machines. Check the name of the site.`
  return shelved ? `${counted(shelved, 'alarm')} shelved. No other alarm is active in ${site}.` : `No alarm is active in ${site}.`
}

// Counts are the numbers of alarms, on each page. A priority without an active alarm shows its returned ones, in words only: an empty
// square would look like a checkbox. The signs have no number, because it would look like a count.
export const Counts = ({ of }: { of: Frame }) => (
  <a class="counts" href={to(of.site, 'alarms')}>
    {known(of) ? (
      <span class="hidden">{[...of.active, ...of.returned].some(count => count) ? 'Alarms:' : quiet(of)}</span>
    ) : (
      <span class="flag">alarms not known</span>
    )}
    {['High', 'Medium', 'Low'].map((name, index) => {
      const returned = !of.active[index]
      const count = of.active[index] || of.returned[index]
      if (!count) return known(of) && <span class={`count ${name}`} />
      return (
        <span class={`count ${name}${returned ? ' dim' : ''}`}>
          {!returned && <Priority of={index + 1} blinks={of.unacknowledged[index] > 0} blank />}
          {count} {name}
          {returned && <span> returned</span>}
        </span>
      )
    })}
  </a>
)

// search and onlyAbnormal filter the Units of the plant.
export const search = signal('')
export const onlyAbnormal = signal(false)

// Banner stays on the screen, so the lists need not move an alarm into sight. It has the alarm that needs the operator first, or the reason
// why the alarms are not known, and the abnormal Units.
export function Banner({ of }: { of: Frame }) {
  const lost = outage.value
  return (
    <aside class="banner" aria-label="What needs action">
      <div role="alert">
        {lost && (
          <p class="outage">
            <b>No connection for {since(lost.since)}. This page may be out of date.</b> {lost.message}
          </p>
        )}
        {!lost && of.alarmsProblem && (
          <p class="outage">
            <b>This page does not show or sound new alarms.</b> {of.alarmsProblem}
          </p>
        )}
      </div>
      {known(of) &&
        (of.banner ? <First alarm={of.banner} site={of.site} /> : <p class={of.empty ? 'first warning' : 'first dim'}>{quiet(of)}</p>)}
      <Remarks of={of} />
      <Abnormal of={of} />
    </aside>
  )
}

// Remarks has what the first alarm would otherwise hide. Without a first alarm, its place counts the shelved ones.
function Remarks({ of }: { of: Frame }) {
  const slow = !outage.value && delay.value >= slowDelay
  const shelved = known(of) && of.banner && of.shelved
  if (!slow && !shelved) return null
  return (
    <div class="remarks">
      {slow && <span class="flag">Slow: a reply takes {Math.round(delay.value / 1000)} s</span>}
      {shelved && <a href={to(of.site, 'alarms')}>{counted(shelved, 'alarm')} shelved</a>}
    </div>
  )
}

function First({ alarm, site }: { alarm: Alarm; site: string }) {
  const named = !alarm.unit || alarm.summary.toLowerCase().includes(alarm.unit)
  return (
    <div class={alarm.notSafe ? 'first unsafe' : `first urgent${alarm.priority}`}>
      <Priority of={alarm.priority} blinks={alarm.state === 'Unacknowledged'} />
      <span class={isLengthy(alarm.instruction) ? 'sentence lengthy' : 'sentence'}>
        <a href={addressOf(site, alarm.link ?? 'alarms')}>
          <b>{alarm.summary}.</b> {!named && alarm.unit}
        </a>
        <span class="todo"> {alarm.instruction}</span>
      </span>
      {alarm.command && <Next key={alarm.name} unit={alarm.unit!} command={alarm.command} />}
    </div>
  )
}

// Abnormal announces the Units that may be out of sight.
function Abnormal({ of }: { of: Frame }) {
  const { abnormal, site, denied } = of
  const seesAll = known(of) && !of.empty && !denied?.includes('units')
  const showAll = () => {
    search.value = ''
    onlyAbnormal.value = true
    scrollTo(0, 0)
  }
  return (
    <div class="abnormal">
      {abnormal.first?.map(unit => (
        <a key={unit.name} class={`chip ${lookOf(unit)}`} href={to(site, 'unit', unit.name)}>
          {unit.notSafe ? <b>NOT SAFE</b> : unit.priority || unit.mark ? <Sign of={unit} /> : <State of={unit} />}
          <span title={unit.name}>{unit.name}</span>
        </a>
      ))}
      {abnormal.count > 0 ? (
        <a class="all" href={to(site, 'plant')} onClick={showAll}>
          {counted(abnormal.count, 'abnormal Unit')}
        </a>
      ) : (
        seesAll && <span class="dim">No Unit of {site} is abnormal.</span>
      )}
    </div>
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
  const wanted = useSignal(route.value.item)
  // chosen has the groups that the user has opened.
  const chosen = useSignal<Record<string, boolean>>({})
  const text = wanted.value.toLowerCase()
  const all = useStableOrder(order.value).map(key => row<Alarm>(key)!.value)
  const found = all
    .filter(alarm => [alarm.unit, alarm.subject, alarm.summary, alarm.details, alarm.consequences].join(' ').toLowerCase().includes(text))
    .map(alarm => (text ? { ...alarm, group: undefined } : alarm))
  const listed = found.filter(alarm => alarm.state !== 'Shelved')
  const shelved = found.filter(alarm => alarm.state === 'Shelved')
  const { suppressed } = head.value as AlarmsHead
  const none = shelved.length
    ? `Only shelved alarms ${text ? 'match' : 'exist'}.`
    : text
      ? 'No alarm matches.'
      : `There are no alarms in ${now.site}.`

  const lines = new Map<string, preact.JSX.Element>()
  for (const [name, members] of groupsOf(listed)) {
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
      <section class="panel alarms">
        <div class="line wraps">
          <h1>Alarms</h1>
          {listed.length > 0 && (
            <span class="dim">
              {counted(listed.length, 'alarm')}, {listed.filter(alarm => alarm.state !== 'Acknowledged').length} unacknowledged
            </span>
          )}
          <span class="space" />
          <Search of={wanted} label="Search alarms" />
          <AcknowledgeMany alarms={listed}>{text ? 'Acknowledge these' : 'Acknowledge all'}</AcknowledgeMany>
        </div>
        {!listed.length && <p class="empty">{known(now) ? none : 'The alarms are not known.'}</p>}
        <List keys={[...lines.keys()]} size={() => 46} label="Alarms, the most urgent first">
          {key => lines.get(key)}
        </List>
      </section>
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
      {!open && <Priority of={first.priority} blinks={waiting} hollow={Boolean(first.returned)} />}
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
  // The summary shows that an alarm has returned.
  return state === 'Returned' ? 'Unacknowledged' : state
}

// AlarmLine has the summary, the instruction and the command that helps. The name of its source opens the details.
function AlarmLine({ alarm, member }: { alarm: Alarm; member?: boolean }) {
  const { returned, count = 1, consequences = [], consequenceCount = 0 } = alarm
  const summary = returned ? <span class="dim">Returned – {alarm.summary}.</span> : <b>{alarm.summary}.</b>
  const unlisted = consequenceCount - consequences.length
  return (
    <div class={`alarm${member ? ' member' : ''}${alarm.notSafe ? ' unsafe' : ''}`}>
      <Priority of={alarm.priority} blinks={alarm.state === 'Unacknowledged'} hollow={Boolean(returned || alarm.shelved)} />
      <div class="sentence">
        {alarm.link ? <a href={addressOf(frame.value!.site, alarm.link)}>{summary}</a> : summary}
        {!returned && <span class={alarm.shelved ? 'todo dim' : 'todo'}> {alarm.instruction}</span>}
      </div>
      <AlarmActions alarm={alarm} />
      <div class="about dim">
        <Cause
          what={nameOf(alarm).replace(' ', ' · ') + (consequenceCount ? ` · suppresses ${counted(consequenceCount, 'alarm')}` : '')}
          details={[alarm.details, ...consequences, unlisted ? `and ${unlisted} more` : '']}
        />
        <small>
          {lastKnown(stateOf(alarm))}
          {alarm.since && ` · ${returned ? `${clock(alarm.since)} to ${clock(returned)}` : `since ${clock(alarm.since)}`}`}
          {count > 1 && ` · ${count} times`}
        </small>
      </div>
    </div>
  )
}

function AlarmLines({ of, label }: { of: Alarm[]; label: string }) {
  const byName = new Map(of.map(alarm => [alarm.name, alarm]))
  return (
    <ul class="alarms" aria-label={label}>
      {useStableOrder([...byName.keys()]).map(name => (
        <li key={name}>
          <AlarmLine alarm={byName.get(name)!} />
        </li>
      ))}
    </ul>
  )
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
