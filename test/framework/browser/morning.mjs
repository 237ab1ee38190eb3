// The morning after night.mjs: another operator sees all that has happened.
import assert from 'node:assert/strict'
import { check, run } from './page.mjs'

await run(async page => {
  const record = (type, hasText) => page.locator(`.record.${type}`, { hasText }).first().waitFor()
  await page.locator('.unit', { hasText: 'Mixer of line 1' }).getByText('2 returned alarms').waitFor()
  await check(page, 'morning-plant')

  await page.getByRole('link', { name: 'mixing', exact: true }).click()
  await page.getByRole('listitem', { name: /^Held from/ }).waitFor()
  for (const mark of ['H', 'W']) await page.locator('.event-mark', { hasText: mark }).waitFor()
  await page.locator('.tag', { hasText: 'Jacket of the tank' }).waitFor()
  await page.getByText('Sound is on').waitFor()
  await check(page, 'morning-unit')

  // A list draws only the rows near the screen.
  await page.setViewportSize({ width: 1280, height: 2400 })
  await page.getByRole('link', { name: 'Batch B-4711' }).click()
  await page.getByLabel('Run report').getByText('B-4711', { exact: true }).waitFor()
  await record('Command', /START.*night/)
  await record('Alarm', /Alarm ".*above.*" began \(\w+\)/)
  await record('Alarm', /Alarm ".*above.*" returned to normal/)
  await record('Write', /900 → 1200.*the paste is too thick.*night/)
  await record('Hold', 'overfill')
  await record('Command', /RESTART.*drained by hand.*night/)
  await check(page, 'morning-journal')

  await page.getByRole('link', { name: 'Alarms', exact: true }).click()
  await page.getByText('2 alarms, 2 unacknowledged').waitFor()
  await page.getByRole('button', { name: 'Acknowledge all' }).click()
  await page.getByLabel('Note (optional)').fill('handover')
  await check(page, 'morning-alarms')
  await page.getByLabel('Note (optional)').press('Enter')
  await page.getByText('There are no alarms in').waitFor()

  await page.getByRole('link', { name: 'Journal' }).click()
  await page.getByLabel('User', { exact: true }).fill('morning')
  await page.getByLabel('Type').selectOption('Alarm')
  await page.getByLabel('Since').fill('2020-01-01T00:00')
  await page.getByRole('button', { name: 'Show', exact: true }).click()
  // The list also has the gaps of other tests, which kill the server.
  await page.locator('.record.Alarm', { hasText: '" began' }).first().waitFor({ state: 'detached' })
  await page.locator('.record.Alarm', { hasText: 'handover' }).nth(1).waitFor()
  assert.equal(await page.locator('.record.Alarm').count(), 2)
})
