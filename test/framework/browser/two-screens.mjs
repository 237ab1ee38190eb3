// Two screens act on the Unit "mixing" and its alarms a to d. Then the server stops and returns.
import assert from 'node:assert/strict'
import { accessible, pictures, run, step } from './page.mjs'

await run(async page => {
  const other = await page.context().newPage()
  await other.goto(page.url())
  const tab = (screen, name) => screen.getByRole('link', { name, exact: true }).click()
  const button = (screen, name) => screen.getByRole('button', { name, exact: true })
  const openUnit = async screen => {
    await tab(screen, 'Plant')
    await screen.locator('.unit .name a').click()
  }
  const review = (screen, command) => screen.locator('.title').getByRole('link', { name: command, exact: true }).click()
  const send = async (screen, command, reason = '') => {
    await review(screen, command)
    await screen.getByLabel('Reason').fill(reason)
    await button(screen, command).click()
    await screen.locator('.review').waitFor({ state: 'detached' })
  }

  // A review keeps its input if another screen is first.
  await openUnit(page)
  await openUnit(other)
  await review(page, 'START')
  await page.getByLabel('Batch id').fill('B-17')
  await send(other, 'START')
  await page.getByText('START is no longer possible: the Unit is Running. Your entries were not sent.').waitFor()
  assert.equal(await page.getByLabel('Batch id').inputValue(), 'B-17')
  assert.equal(await button(page, 'START').count(), 0)
  await pictures(page, 'review-overtaken')
  await button(page, 'Close').click()

  // A review without input closes for good. The tile has the last command, and not the first.
  await step('hot')
  await page.locator('.counts', { hasText: '4 Low' }).waitFor()
  await button(page, 'HOLD').click()
  await page.getByText('operator held it.').waitFor()
  await review(page, 'STOP')
  await send(other, 'ABORT', 'belt torn, do not start')
  await page.waitForURL(url => !url.hash.includes('do='))
  await tab(page, 'Plant')
  await page.locator('.unit').getByText('4 alarms').waitFor()
  await page.locator('.unit').getByText('operator aborted it: belt torn, do not start.').waitFor()
  await pictures(page, 'aborted')

  // A note reaches the journal even if another screen has acknowledged the alarm.
  await tab(page, 'Alarms')
  await tab(other, 'Alarms')
  const note = async (tag, text) => {
    await button(page, `Note for mixing mixing/${tag}`).click()
    await page.getByLabel('Note (optional)').fill(text)
    await button(other, `Acknowledge mixing mixing/${tag}`).click()
    await button(page, `Note for mixing mixing/${tag}`).waitFor({ state: 'detached' })
  }
  await note('a', 'valve is stuck')
  await page.getByLabel('Note (optional)').press('Enter')
  await tab(other, 'Journal')
  await other.locator('.record.Alarm', { hasText: 'valve is stuck' }).waitFor()
  await tab(other, 'Alarms')

  // If the alarm is gone, the note stays in the form.
  await step('cool')
  await page.getByText('3 alarms, 3 unacknowledged').waitFor()
  await note('b', 'sensor is loose')
  await other.waitForTimeout(2000) // The server deletes a Normal alarm soon.
  await page.getByLabel('Note (optional)').press('Enter')
  await page.getByText('Your note is not recorded').waitFor()
  assert.equal(await page.getByLabel('Note (optional)').inputValue(), 'sensor is loose')
  await pictures(page, 'note-kept')
  await button(page, 'Cancel').click()

  // The second click of a double click does not reach the row that has moved under the pointer. The page gets the times of the clicks.
  const { x, y } = await button(page, 'Acknowledge mixing mixing/c').boundingBox()
  const browser = await page.context().newCDPSession(page)
  const began = Date.now() / 1000
  const click = async timestamp => {
    for (const type of ['mousePressed', 'mouseReleased'])
      await browser.send('Input.dispatchMouseEvent', { type, x: x + 20, y: y + 10, button: 'left', clickCount: 1, timestamp })
  }
  await click(began)
  await page.getByText('1 alarm, 1 unacknowledged').waitFor()
  await page.waitForTimeout(200)
  assert.equal((await button(page, 'Acknowledge mixing mixing/d').boundingBox()).y, y)
  await click(began + 0.3)
  await page.waitForTimeout(1000)

  // Without the server, old data is marked, and an outcome is plain and still true after the outage.
  await tab(other, 'Devices')
  await other.locator('.device').getByText('Online', { exact: true }).waitFor()
  await step('kill')
  await other.locator('.device').getByText('was Online').waitFor()
  await page.getByText('was Unacknowledged').waitFor()
  await button(page, 'Acknowledge mixing mixing/d').click()
  const outcome = page.locator('.problem', { hasText: 'mixing/d' })
  assert.doesNotMatch(await outcome.innerText(), /http|\.dev/)
  assert.doesNotMatch(await page.locator('.banner').innerText(), /http|\.dev/)
  await pictures(page, 'away-alarms')
  await pictures(other, 'away-devices')
  await step('start')
  await other.locator('.device').getByText('Online', { exact: true }).waitFor()
  assert.match(await outcome.innerText(), /did not respond/)

  // The banner counts what is shelved.
  await button(page, 'Shelve mixing mixing/d').click()
  await page.getByLabel('Reason').fill('the sensor is broken')
  await page.getByLabel('Reason').press('Enter')
  await other.locator('.banner').getByText('1 alarm shelved.').waitFor()
  await page.getByText('Only shelved alarms exist.').waitFor()
  await pictures(page, 'shelved')
  await accessible(page, 'shelved alarms')
})
