// An operator sends each action, and at once closes its form or leaves its page. It prints the last word of the page about each action.
import assert from 'node:assert/strict'
import { accessible, inSight, pictures, run, step } from './page.mjs'

const given = Object.fromEntries(new URL(process.env.LINK).searchParams)
const slow = ['4s', '8s'].includes(given.replies)

await run(async page => {
  const button = name => page.getByRole('button', { name, exact: true })
  const site = await page.getByLabel('Site', { exact: true }).inputValue()
  const open = path => page.evaluate(hash => (location.hash = hash), `#/${site}/${path}`)
  const outcome = title => page.locator('.outcome', { hasText: title })

  // words has the last outcome of each listed action. An action that the page never lists is done.
  const words = new Map()
  await page.exposeFunction('listed', (title, word) => words.set(title, word))
  await page.evaluate(() =>
    new MutationObserver(() => {
      for (const one of document.querySelectorAll('.outcome')) listed(one.querySelector('b').textContent.split(':')[0], one.dataset.outcome)
    }).observe(document.querySelector('.outcomes'), { subtree: true, childList: true, attributes: true }),
  )
  const titles = []
  const click = (title, target) => {
    titles.push(title)
    return target.click()
  }
  // submit sends a form, and leaves it before the reply.
  const submit = async (title, form, verb, leave) => {
    await form.getByLabel(/reason|note/i).fill('from the page')
    await click(title, form.getByRole('button', { name: verb, exact: true }))
    if (given.replies === 'quick') return form.waitFor({ state: 'detached' })
    await leave(form)
    await outcome(title).waitFor()
  }
  // The form closes by itself when its action is done. On a busy computer, that can happen while click waits for a stable button.
  const cancel = form => form.getByRole('button', { name: 'Cancel' }).evaluateAll(found => found[0]?.click())
  const escape = () => page.keyboard.press('Escape')
  const ask = async (title, label, verb, leave = cancel) => {
    await button(label).click()
    await submit(title, page.locator('.question'), verb, leave)
  }
  const command = async (name, unit, leave) => {
    await open(`unit/${unit}`)
    await page.locator('.title', { hasText: unit }).getByRole('link', { name, exact: true }).click()
    await submit(`${name} ${unit}`, page.locator('.review'), name, leave)
  }
  const replied = () =>
    page.waitForFunction(() => !document.querySelector('[data-outcome=sent], [aria-busy=true]'), null, { timeout: 180_000 })

  await button('Restart 2 Units').waitFor()
  await page.getByRole('link', { name: 'START one' }).waitFor()
  await step('slow')
  if (slow) await page.locator('.banner').getByText('Slow: a reply takes').waitFor()

  await command('START', 'one', cancel)
  if (given.replies !== 'quick') await inSight(outcome('START one').getByRole('button', { name: 'HOLD' }))
  await command('STOP', 'three', escape)
  await open('plant')
  await click('HOLD two', button('HOLD two'))
  await button('Restart 2 Units').click()
  await click('RESTART lost-1', button('Restart'))

  await open('alarms')
  await click('Acknowledge one one/seen', button('Acknowledge one one/seen'))
  await ask('Acknowledge one one/noted', 'Note for one one/noted', 'Acknowledge')
  await click('Unshelve one one/unshelved', button('Unshelve one one/unshelved'))
  await ask('Shelve one one/shelved', 'Shelve one one/shelved', 'Shelve', escape)
  if (given.replies === '8s') {
    await pictures(page, 'outcomes-sent')
    await accessible(page, 'outcomes')
  }

  await open('unit/pump')
  await button('Write pump/output').click()
  await page.getByLabel('New value of pump/output').fill('7')
  await submit('Write 7 to pump/output of pump', page.locator('.question'), 'Write', cancel)
  await open('unit/lamp')
  await click('Write On to lamp/output of lamp', button('On'))
  await open('unit/one')
  await ask('Bypass hot of one', 'Bypass: hot', 'Bypass')
  await open('unit/two')
  await ask('Unlock two for edits', 'Unlock: two', 'Unlock', escape)
  await open('devices/spare')
  await ask('Take spare out of service', 'Take out of service: spare', 'Take out of service')
  await open('devices')
  await click('Add', page.getByRole('button', { name: /^Add / }))

  await open(`machines/${given.worker}`)
  await click('Reboot', button('Reboot now'))
  await open(`machines/${given.stranger}`)
  await ask('Reject', 'Reject…', 'Reject')
  await open(`machines/${given.new}`)
  await page.getByRole('radio', { name: 'worker' }).check()
  await page.getByLabel('/dev/').first().check()
  await button('Review').click()
  await click('Approve', button('Approve'))

  await open('plant')
  await page.waitForTimeout(1100)
  await replied()
  await command('ABORT', 'one', cancel)
  await command('RESTART', 'two', () => open('plant'))
  await command('RESET', 'three', escape)
  await replied()
  if (given.replies === 'never') {
    // The record of a command corrects an unknown outcome. Other actions keep it, with the typed text.
    await page
      .locator('[data-outcome=unknown]', { hasText: /(START|HOLD|STOP|ABORT|RESET) (one|two|three)/ })
      .first()
      .waitFor({ state: 'detached' })
    await outcome('Shelve one one/shelved').getByText('from the page').waitFor()
    await pictures(page, 'outcomes-unknown')
  }
  assert.equal(await page.getByText('No connection').count(), 0)
  const lastWord = title => [...words].findLast(([text]) => text.startsWith(title))?.[1] ?? 'done'
  console.log(JSON.stringify(Object.fromEntries(titles.map(title => [title, lastWord(title)]))))
})
