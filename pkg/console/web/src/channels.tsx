// The channels of a device: their list, their values, and a manifest that makes them tags.
import { type Signal, useSignal } from '@preact/signals'
import { List } from './list'
import { Manifest, useManifest } from './manifest'
import type { ChannelList, ChannelRow, DeviceRow, TagSelection } from './model'
import { Cause, Choice, Command, Search } from './parts'
import { useRead } from './reading'
import { counted } from './text'
import { Value } from './value'

// Picks has the ID of each selected channel, with the elements that the user has typed for an array.
type Picks = Record<string, string>

function withPicks(picks: Picks, rows: ChannelRow[], picked: boolean) {
  const next = { ...picks }
  for (const { id } of rows) {
    if (picked) next[id] ??= ''
    else delete next[id]
  }
  return next
}

// makeLabel returns the text of the button that makes tags for all rows.
function makeLabel(rows: ChannelRow[], maxTags: number) {
  const tags = rows.reduce((sum, row) => sum + row.tags, 0)
  return tags === 1 ? 'Make a tag' : tags === 0 || tags > maxTags ? 'Make tags' : `Make ${tags} tags`
}

export function Channels({ device, site, units }: { device: DeviceRow; site: string; units?: string[] }) {
  const search = useSignal('')
  const reads = useSignal(false)
  const picks = useSignal<Picks>({})
  const unit = useSignal('')
  // The manifest replaces the list. Otherwise each change of its text would move the rows under the pointer.
  const makesTags = useSignal(false)
  const online = device.state === 'Online'
  const listed = online && !makesTags.value
  const selection = { module: device.name, filter: search.value.trim() && `*${search.value.trim()}*` }
  const list = useRead<ChannelList>(listed && { channels: selection }, 5000)
  // Each read of values loads the device, so the page reads them only on request.
  const values = useRead<ChannelList>(listed && reads.value && { channels: { ...selection, values: true } }, 2000)
  const picked = Object.keys(picks.value).length
  const { items = [], more, maxTags = 0 } = list.result ?? {}
  const usable = items.filter(row => !row.obstacle)
  const found = new Map([...items, ...(values.result?.items ?? [])].map(row => [row.id, row]))
  const tooMany = !!list.result && picked > maxTags
  const warning = list.problem ?? values.problem ?? (tooMany && `A ControlModule lists at most ${maxTags} tags. Select fewer channels.`)
  const hint = values.result?.more && `Only the first ${values.result.items?.length} channels have values. Filter to see the others.`
  const filtered = selection.filter ? `the channels with "${search.value.trim()}"` : 'all channels'
  const count = list.result ? `${more ? 'The first ' : ''}${counted(items.length, 'channel')}` : 'Channels'
  if (!online && !makesTags.value) return <p class="dim">The channels are shown when the device is Online.</p>
  return (
    <>
      <div class="line">
        <h3>{listed ? count : `Tags for ${picked ? counted(picked, 'selected channel') : filtered}`}</h3>
        <span class="space" />
        {listed && <Search of={search} label="Search channels" hint="Filter by name or address" />}
      </div>
      {list.result && !items.length && !selection.filter ? (
        <>
          <p>The device does not list its channels. Give its IOModule a profile, or import its register list:</p>
          <Command text="kubectl fieldplane profile list" />
          <Command text={`kubectl fieldplane -n ${site} device import --help`} />
        </>
      ) : (
        <div class="buttons channel-buttons">
          {/* One button opens and closes the manifest, so that it keeps the focus. */}
          <button
            type="button"
            disabled={listed && (!list.result || tooMany || !(picked || usable.length))}
            onClick={() => (makesTags.value = listed)}
          >
            {!listed ? 'Close the manifest' : picked ? `Make tags for ${picked} selected` : makeLabel(usable, maxTags)}
          </button>
          {listed && (
            <>
              <Choice
                checked={usable.length > 0 && usable.every(row => row.id in picks.value)}
                choose={checked => (picks.value = withPicks(picks.value, usable, checked))}
              >
                Select all listed
              </Choice>
              <Choice checked={reads.value} choose={checked => (reads.value = checked)}>
                Read values
              </Choice>
              {picked > 0 && (
                <button type="button" onClick={() => (picks.value = {})}>
                  Select none
                </button>
              )}
            </>
          )}
        </div>
      )}
      {listed ? (
        <>
          <p class="warning" role="status" hidden={!(warning || hint)}>
            {warning || hint}
          </p>
          {list.result && !items.length && selection.filter && <p class="dim">No channel matches. Upper and lower case differ.</p>}
          <List keys={[...found.keys()]} size={() => 40} label="Channels">
            {key => <Row row={found.get(key)!} picks={picks} />}
          </List>
        </>
      ) : (
        <TagForm channels={picked ? { module: device.name, picks: picks.value } : selection} unit={unit} units={units} />
      )}
    </>
  )
}

type FormProps = { channels: Pick<TagSelection, 'module' | 'filter' | 'picks'>; unit: Signal<string>; units?: string[] }

// TagForm forgets the name when it closes, so that the next manifest does not get the same one.
function TagForm({ channels, unit, units }: FormProps) {
  const name = useSignal('')
  const omitUnit = useSignal(false)
  const wanted = unit.value.trim().toLowerCase()
  const exists = units?.includes(wanted)
  const manifest = useManifest(
    wanted !== '' && { manifest: { ...channels, unit: wanted, omitUnit: omitUnit.value, name: name.value.trim().toLowerCase() } },
    exists,
  )
  return (
    <div class="fields">
      <label>
        Unit of the tags
        <input type="text" list="units" maxLength={253} value={unit.value} onInput={event => (unit.value = event.currentTarget.value)} />
      </label>
      <datalist id="units">
        {units?.map(name => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <label>
        Name of the ControlModule
        <input
          type="text"
          maxLength={253}
          placeholder={manifest.result?.name}
          value={name.value}
          onInput={event => (name.value = event.currentTarget.value)}
        />
      </label>
      {wanted && !exists && (
        <Choice checked={omitUnit.value} choose={checked => (omitUnit.value = checked)}>
          Another file has this Unit
        </Choice>
      )}
      <Manifest of={manifest} label="Manifest" />
    </div>
  )
}

function Row({ row, picks }: { row: ChannelRow; picks: Signal<Picks> }) {
  const { id, channel, type, elements, obstacle } = row
  const { name, value = '', text, quality, dataType, engineeringUnit: unit, problem, status, message } = channel
  const picked = id in picks.value
  return (
    <div class="channel">
      <label class="name">
        <input
          type="checkbox"
          checked={picked}
          disabled={!!obstacle && !picked}
          onChange={event => (picks.value = withPicks(picks.value, [row], event.currentTarget.checked))}
        />
        <span>
          {name}
          <small class="dim">{[channel.address, channel.description].filter(part => part).join(' · ')}</small>
        </span>
      </label>
      {quality ? (
        <Value tag={{ name, value, text, type: dataType, unit, quality: quality === 'Good' ? undefined : quality }} old={false} />
      ) : (
        <span>{[type, unit].filter(part => part).join(', ')}</span>
      )}
      <span class="dim">{channel.access === 'Read' ? 'read-only' : ''}</span>
      {problem ? <Cause what={problem} details={[status, message]} /> : obstacle && <span class="cause dim">No tag: {obstacle}.</span>}
      {picked && elements && (
        <label class="elements">
          Elements
          <input
            type="text"
            aria-label={`Elements of ${name}`}
            maxLength={40}
            placeholder={row.tags ? `all: ${elements}` : `required, such as ${elements}`}
            value={picks.value[id]}
            onInput={event => (picks.value = { ...picks.value, [id]: event.currentTarget.value })}
          />
        </label>
      )}
    </div>
  )
}
