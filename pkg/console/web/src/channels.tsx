// The channels of a device: their list, their values, and a manifest that makes them tags.
import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { read } from './connection'
import { List } from './list'
import { Manifest } from './manifest'
import type { Action, ChannelList, DeviceRow, ModuleChannel } from './model'
import { Cause, Choice, Command, Search } from './parts'
import { counted } from './text'
import { Value } from './value'

// useRead repeats a reading action, so that its result follows the API. After a failure it has no result. Without an action, it reads
// nothing. With once, it ends at the first result.
function useRead<T>(action: Omit<Action, 'id'> | false, every: number, once = false) {
  const key = JSON.stringify(action)
  const last = useSignal<{ key: string; result?: T; problem?: string } | null>(null)
  useEffect(() => {
    if (!action) return
    let ended = false
    const repeat = async () => {
      const next = await read<T>(action).then(
        result => ({ key, result }),
        (error: Error) => ({ key, problem: error.message }),
      )
      if (ended) return
      last.value = next
      if (!once || 'problem' in next) timer = window.setTimeout(repeat, every)
    }
    let timer = window.setTimeout(repeat, 200) // The user may still type.
    return () => {
      ended = true
      last.value = null
      clearTimeout(timer)
    }
  }, [key])
  return last.value?.key === key ? last.value : { result: undefined, problem: undefined }
}

export function Channels({ device, site, units }: { device: DeviceRow; site: string; units?: string[] }) {
  const search = useSignal('')
  const reads = useSignal(false)
  const makesTags = useSignal(false)
  const unit = useSignal('')
  const online = device.state === 'Online'
  const selection = { module: device.name, filter: search.value.trim() && `*${search.value.trim()}*` }
  const list = useRead<ChannelList>(online && { channels: selection }, 5000)
  // Each read of values loads the device, so the page reads them only on request.
  const values = useRead<ChannelList>(online && reads.value && { channels: { ...selection, values: true } }, 2000)
  const wanted = unit.value.trim().toLowerCase()
  // The manifest stays after the user has applied it, so that Git gets the same name.
  const manifest = useRead<string>(
    online && makesTags.value && wanted !== '' && list.result?.tags !== 0 && { manifest: { ...selection, unit: wanted } },
    5000,
    true,
  )
  if (!online) return <p class="dim">The channels are shown when the device is Online.</p>
  const { items = [], tags = 0, more } = list.result ?? {}
  const found = new Map([...items, ...(values.result?.items ?? [])].map(channel => [channel.name, channel]))
  return (
    <>
      <div class="line">
        <h3>{list.result ? `${more ? 'The first ' : ''}${counted(items.length, 'channel')}` : 'Channels'}</h3>
        <span class="space" />
        <Search of={search} label="Search channels" hint="Filter by name or address" />
      </div>
      {list.result && !items.length && !selection.filter ? (
        <>
          <p>The device does not list its channels. Give its IOModule a profile, or import its register list:</p>
          <Command text="kubectl fieldplane profile list" />
          <Command text={`kubectl fieldplane -n ${site} device import --help`} />
        </>
      ) : (
        <div class="buttons">
          <Choice checked={reads.value} choose={checked => (reads.value = checked)}>
            Read values
          </Choice>
          {(tags > 0 || makesTags.value) && (
            <button type="button" onClick={() => (makesTags.value = !makesTags.value)}>
              {makesTags.value ? 'Close the manifest' : tags === 1 ? 'Make a tag' : `Make ${tags} tags`}
            </button>
          )}
        </div>
      )}
      {makesTags.value && (
        <div class="fields">
          <label>
            Unit of the tags
            <input type="text" list="units" value={unit.value} onInput={event => (unit.value = event.currentTarget.value)} />
          </label>
          <datalist id="units">
            {units?.map(name => (
              <option key={name} value={name} />
            ))}
          </datalist>
          {manifest.result && (
            <>
              <p class="dim">
                The manifest adds {counted(tags, 'read-only tag')} to {units?.includes(wanted) ? '' : 'the new '}
                Unit {wanted}, and replaces nothing.
                {tags < items.length && ` It leaves out ${counted(items.length - tags, 'channel')}: refused, write-only or not one value.`}
              </p>
              <p class="dim">Apply it, or add it to Git. If the Unit is not Idle, unlock it first on its page.</p>
              <Manifest text={manifest.result} label="Manifest" />
            </>
          )}
        </div>
      )}
      <p class="warning" role="status" hidden={!(list.problem ?? values.problem ?? manifest.problem ?? values.result?.more)}>
        {list.problem ??
          values.problem ??
          manifest.problem ??
          `Only the first ${values.result?.items?.length} channels have values. Filter to see the others.`}
      </p>
      {list.result && !items.length && selection.filter && <p class="dim">No channel matches. Upper and lower case differ.</p>}
      <List keys={[...found.keys()]} size={() => 40} label="Channels">
        {key => <ChannelRow channel={found.get(key)!} />}
      </List>
    </>
  )
}

function ChannelRow({ channel }: { channel: ModuleChannel }) {
  const { name, value = '', text, quality, dataType, engineeringUnit: unit, problem, status, message } = channel
  return (
    <div class="channel">
      <span class="name">
        {name}
        <small class="dim">{[channel.address, channel.description].filter(part => part).join(' · ')}</small>
      </span>
      {quality ? (
        <Value tag={{ name, value, text, type: dataType, unit, quality: quality === 'Good' ? undefined : quality }} old={false} />
      ) : (
        <span>{[dataType || channel.deviceType, unit].filter(part => part).join(', ')}</span>
      )}
      <span class="dim">{channel.access === 'Read' ? 'read-only' : ''}</span>
      {problem && <Cause what={problem} details={[status, message]} />}
    </div>
  )
}
