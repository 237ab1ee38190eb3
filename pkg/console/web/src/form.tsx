// The form that asks before an action.
import { type Signal, signal } from '@preact/signals'
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useEffect, useId, useRef } from 'preact/hooks'
import { type Submit, useAttempt } from './attempt'
import { frame } from './connection'
import { Contained } from './contained'
import { Problem } from './parts'
import { counted } from './text'

const durations = { 15: '15 min', 60: '1 h', 240: '4 h', 480: '8 h', 1440: '24 h', 10080: '7 days' }

// Opened is a form with the site and the objects that were on the screen, so that it reaches no later or other one.
type Opened = { site: string; content: ComponentChildren; hasEntries: boolean }

// forms has the open forms. The last one is visible. Another page or form closes only those without entries.
const forms = signal<Opened[]>([])
const withEntries = () => forms.value.filter(form => form.hasEntries)
addEventListener('hashchange', () => (forms.value = withEntries()))

const Current = createContext<Opened | null>(null)

// Question shows the open form. It is not modal: HOLD stays within reach.
export const Question = () => (
  <>
    {forms.value.map(form => (
      <Current.Provider key={form} value={form}>
        <Contained>{form.content}</Contained>
      </Current.Provider>
    ))}
  </>
)

// Ask is a button that opens a form.
export function Ask({ form, label, children }: { form: () => ComponentChildren; label?: string; children: ComponentChildren }) {
  const open = () => (forms.value = [...withEntries(), { site: frame.value!.site, content: form(), hasEntries: false }])
  return (
    <button type="button" aria-label={label} onClick={open}>
      {children}
    </button>
  )
}

// Duration is a choice of minutes.
export const Duration = ({ of }: { of: Signal<number> }) => (
  <label>
    Duration
    <select value={of.value} onChange={event => (of.value = Number(event.currentTarget.value))}>
      {Object.entries(durations).map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  </label>
)

type FormProps = { verb: string; title: string; once?: boolean; submit: Submit; done?: () => void; children: ComponentChildren }

// Form asks before it sends its actions, and closes when they are done. With once, the user cannot submit it again.
export function Form({ verb, title, once, submit, done, children }: FormProps) {
  const opened = useContext(Current)!
  const form = useRef<HTMLFormElement>(null)
  const heading = useId()
  const close = () => void (forms.value = forms.value.filter(other => other !== opened))
  const attempt = useAttempt(opened.site, () => {
    done?.()
    close()
  })
  const visible = forms.value.at(-1) === opened
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null
    return () => void (document.activeElement === document.body && opener?.focus({ preventScroll: true }))
  }, [])
  useEffect(() => {
    if (visible) form.current?.querySelector<HTMLElement>('[tabindex], input, select, button[type=button]')?.focus({ preventScroll: true })
  }, [visible])
  const ended = once && attempt.tried && !attempt.busy
  const start = (event: Event) => {
    event.preventDefault()
    if (once) opened.hasEntries = false
    if (!ended) void attempt.start(submit)
  }
  return (
    <form
      class="panel question"
      aria-labelledby={heading}
      hidden={!visible}
      ref={form}
      onSubmit={start}
      onInput={() => (opened.hasEntries = true)}
      onKeyDown={event => {
        if (event.key === 'Escape') close()
      }}
    >
      <h2 id={heading}>
        {title}
        {opened.site !== frame.value?.site && ` in ${opened.site}`}?
      </h2>
      {children}
      <div class="foot">
        <Problem of={attempt.problem} />
        <div class="buttons">
          {!ended && (
            <button type="submit" class="main" aria-busy={attempt.busy}>
              {verb}
            </button>
          )}
          <button type="button" onClick={close}>
            {ended ? 'Close' : 'Cancel'}
          </button>
          {forms.value.length > 1 && <span class="dim">Then: {counted(forms.value.length - 1, 'unfinished form')}</span>}
        </div>
      </div>
    </form>
  )
}
