// What a form knows about the actions that it has sent, and what the user has typed into it.
import { useSignal, useSignalEffect } from '@preact/signals'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Order } from './connection'
import { dismiss, type Life, list, mayBeExecuted, outcomeOf, send } from './life'

// Submit checks the entries of a form, and sends its actions. It throws an Error for a wrong entry.
export type Submit = (send: (title: string, action: Order) => Life, isOpen: () => boolean) => unknown

// useAttempt follows the last submission of a form. It calls onDone if all its actions are done while the form is open.
export function useAttempt(site: string, onDone: () => void) {
  const sent = useSignal<Life[]>([])
  const submitting = useSignal(false)
  const problem = useSignal('')
  const open = useRef(true)
  const isBusy = () => submitting.value || sent.value.some(life => outcomeOf(life) === 'sent')
  useLayoutEffect(
    () => () => {
      open.current = false
      // The user may believe that closing the form has canceled them.
      sent.peek().forEach(list)
    },
    [],
  )
  useSignalEffect(() => {
    const done = sent.value.length > 0 && sent.value.every(life => outcomeOf(life) === 'done')
    if (done && !submitting.value && open.current) onDone()
  })
  const start = async (submit: Submit) => {
    if (isBusy()) return
    sent.value.filter(life => outcomeOf(life) !== 'unknown').forEach(dismiss)
    sent.value = []
    problem.value = ''
    submitting.value = true
    const sendOne = (title: string, action: Order) => {
      const life = send(title, action, site)
      sent.value = [...sent.value, life]
      return life
    }
    try {
      await submit(sendOne, () => open.current)
    } catch (error) {
      problem.value = (error as Error).message
    }
    submitting.value = false
  }
  return { start, problem, busy: isBusy(), tried: sent.value.length > 0, mayHaveArrived: () => sent.value.some(mayBeExecuted) }
}

const drafts = new Map<string, unknown>()

// useDraft is a signal for the entries of a form that goes with its page. It is null without entries. They return with the form, unless
// the user has sent them.
export function useDraft<T>(key: string, wasSent: () => boolean) {
  const restored = useRef((drafts.get(key) ?? null) as T | null).current
  const entries = useSignal(restored)
  useLayoutEffect(() => () => void (entries.peek() && !wasSent() ? drafts.set(key, entries.peek()) : drafts.delete(key)), [])
  return { entries, restored: restored !== null }
}
