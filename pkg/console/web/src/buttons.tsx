// The buttons that send an action at once.
import type { ComponentChildren } from 'preact'
import { frame, type Order } from './connection'
import { isSent, type Life, send } from './life'
import { Button, type Look } from './parts'
import { to } from './route'

type ActProps = Look & {
  title: string
  action: Order
  site?: string
  safe?: boolean
  sent?: (life: Life) => void
  children: ComponentChildren
}

// Act sends an action. It takes clicks while it is busy, because the last of several values must win.
export function Act({ title, action, site, safe, sent, ...look }: ActProps) {
  const click = () => {
    const life = send(title, action, site, safe)
    sent?.(life)
  }
  return <Button {...look} busy={isSent(title, site)} click={click} />
}

export const Hold = ({ unit, site, ...look }: Look & Pick<ActProps, 'site' | 'sent'> & { unit: string }) => (
  <Act {...look} title={`HOLD ${unit}`} action={{ command: { unit, name: 'HOLD' } }} site={site}>
    HOLD
  </Act>
)

// Next is the command that the user would send next. HOLD is sent at once. The others first show what they do.
export const Next = ({ unit, command, main }: { unit: string; command: string; main?: boolean }) =>
  command === 'HOLD' ? (
    <Hold unit={unit} main={main} label={`HOLD ${unit}`} />
  ) : (
    <a class={main ? 'button main' : 'button'} aria-label={`${command} ${unit}`} href={to(frame.value!.site, 'unit', unit, command)}>
      {command}
    </a>
  )
