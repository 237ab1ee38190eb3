import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { act } from './connection'
import { Manifest } from './manifest'
import type { FoundDevice, ScanRow } from './model'
import { Act } from './parts'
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
  const add = (create: boolean) => act<string>({ add: { scan: scan.name, device: device.name, create } })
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
            <Act label={`Show the manifest for ${device.name}`} run={() => add(false).then(text => (manifest.value = text))}>
              Manifest
            </Act>
          )}
          {scan.mayAdd && (
            <Act label={`Add ${device.name}`} run={() => add(true).then(() => (created.value = true))}>
              Add
            </Act>
          )}
        </span>
      )}
      {manifest.value && !device.module && <Manifest text={manifest.value} label={`Manifest for ${device.name}`} />}
    </li>
  )
}
