import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { Act } from './buttons'
import { read } from './connection'
import { outcomeOf } from './life'
import { Manifest } from './manifest'
import type { FoundDevice, ScanRow } from './model'
import { Task } from './parts'
import { to } from './route'
import { clock } from './text'

// Scans lists what kubectl fieldplane device scan has found. The newest scan is open.
export function Scans({ scans, site }: { scans: ScanRow[]; site: string }) {
  if (!scans.length) return null
  return (
    <section class="panel">
      <h2>Scans</h2>
      {scans.map((scan, index) => (
        <details key={scan.name} open={index === 0}>
          <summary>
            <b>{scan.name}</b> {scan.phase}, {clock(scan.began)}
          </summary>
          <p class="dim">{scan.what}</p>
          {scan.devices && (
            <ul class="found">
              {scan.devices.map(device => (
                <Device key={device.name} scan={scan} device={device} site={site} />
              ))}
            </ul>
          )}
        </details>
      ))}
    </section>
  )
}

function Device({ scan, device, site }: { scan: ScanRow; device: FoundDevice; site: string }) {
  const manifest = useSignal('')
  const created = useSignal(false)
  // The scan names the new IOModule a moment later, and from then on shows whether it exists.
  useEffect(() => void (created.value = false), [device.module])
  const add = (create: boolean) => ({ add: { scan: scan.name, device: device.name, create } })
  return (
    <li>
      <span class="name">
        {device.name}
        <small class="dim">
          {[device.protocol, device.product, device.profile ? `profile ${device.profile}` : 'no profile'].filter(part => part).join(' · ')}
        </small>
      </span>
      {device.module ? (
        <a href={to(site, 'devices', device.module)}>Open {device.module}</a>
      ) : created.value ? (
        <span class="dim">IOModule created</span>
      ) : (
        <span class="line">
          {manifest.value ? (
            <button type="button" onClick={() => (manifest.value = '')}>
              Close the manifest
            </button>
          ) : (
            <Task label={`Show the manifest for ${device.name}`} run={() => read<string>(add(false)).then(text => (manifest.value = text))}>
              Manifest
            </Task>
          )}
          {scan.mayAdd && (
            <Act
              label={`Add ${device.name}`}
              title={`Add ${device.name}`}
              action={add(true)}
              sent={life => life.replied.then(() => (created.value = outcomeOf(life) === 'done'))}
            >
              Add
            </Act>
          )}
        </span>
      )}
      {manifest.value && !device.module && <Manifest text={manifest.value} label={`Manifest for ${device.name}`} />}
    </li>
  )
}
