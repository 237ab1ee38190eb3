import { frame, head, order, row, showOlder } from './connection'
import { compare } from './layout'
import { List } from './list'
import type { Entry, Filter, JournalHead, RunFact } from './model'
import { Priority } from './parts'
import { route, to, toJournal } from './route'
import { clock, counted } from './text'

const types = 'Alarm Approval Backup Command Credential Device Edit Export Gap Hold Interlock Machine Override Run State Step Stop Write'

export function Journal() {
  const { site } = frame.value!
  const { filter } = route.value
  const journal = head.value as JournalHead
  const keys = order.value
  // Older records continue at the one that was stored first. A record that was stored late can have a much earlier time.
  const oldest = row<Entry>(keys.toSorted(compare)[0] ?? '')?.value
  return (
    <section class="panel">
      <h1>Journal</h1>
      <Filters key={JSON.stringify(filter)} of={filter} site={site} />
      {journal.reports?.map(report => (
        <Report of={report} />
      ))}
      {journal.hiddenSteps && (
        <p>
          <a href={toJournal(site, { ...filter, steps: true })}>Show {counted(journal.hiddenSteps, 'successful step')}</a>
        </p>
      )}
      <JournalState of={journal} empty={!keys.length && !journal.hiddenSteps} />
      {(filter.user || filter.batch) && !keys.length && (
        <p class="dim">User and Batch need the exact text. Without a filter, User offers a list.</p>
      )}
      {keys.length > 0 && (
        <div class="record titles" aria-hidden="true">
          {['Time', 'Type', 'Unit', 'What happened', 'User', 'Run'].map(title => (
            <span key={title}>{title}</span>
          ))}
        </div>
      )}
      <List keys={keys} size={() => 31} label="Records, the newest first">
        {key => <Line name={key} site={site} />}
      </List>
      {journal.older && oldest && (
        <div class="buttons">
          {journal.full ? (
            <a class="button" href={toJournal(site, { ...filter, before: oldest.at + 1 })}>
              Older records
            </a>
          ) : (
            <button type="button" onClick={showOlder}>
              Older records
            </button>
          )}
        </div>
      )}
    </section>
  )
}

// incidents are the parts of a report that readers must not miss.
const incidents = ['Holds', 'Alarms']

// Report shows the head of a run.
const Report = ({ of }: { of: RunFact[] }) => (
  <dl class="facts" aria-label="Run report">
    {of.map(fact => [<dt>{fact.name}</dt>, <Fact {...fact} />])}
  </dl>
)

// Fact folds a long part, so that the records stay in view.
function Fact({ name, lines }: RunFact) {
  const all = lines.map(line => <div>{line}</div>)
  if (incidents.includes(name)) return <dd class="incidents">{all}</dd>
  if (lines.length <= 5) return <dd>{all}</dd>
  return (
    <dd>
      <details>
        <summary>{lines.length} lines</summary>
        {all}
      </details>
    </dd>
  )
}

// JournalState shows why a list has no records, or may lack some.
export function JournalState({ of, empty }: { of: JournalHead; empty: boolean }) {
  if (of.problem)
    return (
      <p class="warning" role="status">
        {of.problem} {!empty && 'Newer records may be missing.'}
      </p>
    )
  return empty ? <p class="dim">{of.read ? 'There are no records.' : 'Loading the journal.'}</p> : null
}

// localTime returns a time as an input of the type datetime-local has it.
const localTime = (at?: number) => (at ? new Date(at - new Date(at).getTimezoneOffset() * 60_000).toISOString().slice(0, 19) : '')

function Filters({ of, site }: { of: Filter; site: string }) {
  const users = new Map(order.value.map(key => row<Entry>(key)?.value).map(entry => [entry?.user, entry?.userLabel]))
  const apply = (event: Event) => {
    event.preventDefault()
    const form = new FormData(event.currentTarget as HTMLFormElement)
    const text = (name: string) => String(form.get(name)).trim()
    const time = (name: string) => new Date(text(name)).getTime()
    location.hash = toJournal(site, {
      unit: text('unit'),
      type: text('type'),
      run: text('run'),
      user: text('user'),
      batch: text('batch'),
      since: time('since'),
      before: time('before'),
    })
  }
  return (
    <form class="filter" aria-label="Filter" onSubmit={apply}>
      <label>
        Unit <input type="text" name="unit" defaultValue={of.unit} />
      </label>
      <label>
        Type
        <select name="type">
          <option value="">all</option>
          {types.split(' ').map(type => (
            <option key={type} selected={type === of.type}>
              {type}
            </option>
          ))}
        </select>
      </label>
      <label>
        Run <input type="text" name="run" defaultValue={of.run} />
      </label>
      <label>
        Batch <input type="text" name="batch" defaultValue={of.batch} />
      </label>
      <label>
        User <input type="text" name="user" list="users" defaultValue={of.user} />
      </label>
      <datalist id="users">{[...users].map(([name, label]) => name && <option key={name} value={name} label={label} />)}</datalist>
      <label>
        Since <input type="datetime-local" step={1} name="since" defaultValue={localTime(of.since)} />
      </label>
      <label>
        Before <input type="datetime-local" step={1} name="before" defaultValue={localTime(of.before)} />
      </label>
      <button type="submit" class="main">
        Show
      </button>
      {Object.values(of).some(value => value) && <a href={to(site, 'journal')}>Show all</a>}
    </form>
  )
}

function Line({ name, site }: { name: string; site: string }) {
  const entry = row<Entry>(name)?.value
  if (!entry) return null
  return (
    <div class={`record ${entry.type}`}>
      <time>{clock(entry.at)}</time>
      <span>{entry.type}</span>
      <span>{entry.unit && <a href={to(site, 'unit', entry.unit)}>{entry.unit}</a>}</span>
      <span class="text">
        {entry.priority && <Priority of={entry.priority} hollow />}
        {entry.text}
      </span>
      <span>{entry.user}</span>
      <span>{entry.run && <a href={toJournal(site, { run: entry.run })}>{entry.run}</a>}</span>
    </div>
  )
}
