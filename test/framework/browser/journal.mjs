// The journal of a shift with a gap: its filters, older records, and what the page of a Unit shows of it.
import assert from 'node:assert/strict'
import { check, run } from './page.mjs'

await run(async page => {
  await page.getByRole('link', { name: 'Alarms', exact: true }).click()
  await page.getByText('Out of service or suppressed by design').click()
  await page.getByText('These limits do not apply: mixing/mixer-speed.').waitFor()
  await page.getByText(/^Shelved until .* by bob: the load cell is ordered/).waitFor()
  await page.locator('.alarm', { hasText: 'Returned –' }).getByText('3 times').waitFor()
  await check(page, 'states-of-alarms')

  await page.getByRole('link', { name: 'Journal' }).click()
  await page.locator('.record.Gap', { hasText: 'the database was away' }).waitFor()
  await check(page, 'journal')
  await page.locator('li[aria-setsize="200"]').first().waitFor()
  await page.getByRole('button', { name: 'Older records' }).click()
  await page.locator('li[aria-setsize="260"]').first().waitFor()
  assert.equal(await page.getByText('Older records').count(), 0)

  // A filter is in the address, and hides no gap.
  await page.getByLabel('Type').selectOption('Write')
  await page.getByLabel('Unit', { exact: true }).fill('mixing')
  await page.getByRole('button', { name: 'Show', exact: true }).click()
  await page.locator('li[aria-setsize="2"] .Gap').waitFor()
  await page.reload()
  await page.locator('li[aria-setsize="2"] .Write').waitFor()
  assert.equal(await page.getByLabel('Type').inputValue(), 'Write')

  await page.getByRole('link', { name: 'mixing', exact: true }).click()
  await page.locator('.totals', { hasText: 'Held 2 times' }).getByText('Journal gap 20 min').waitFor()
  await page.locator('.plot .written').first().waitFor({ state: 'attached' })
  const time = page.getByLabel('Time in the chart')
  // The mark moves with the time, so the pointer follows it.
  const details = page.locator('.chart .events', { hasText: 'the paste is too thick' })
  for (let look = 0; look < 20 && !(await details.isVisible()); look++) {
    const mark = await page.locator('.event-mark', { hasText: 'W' }).boundingBox()
    const axis = await time.boundingBox()
    await time.hover({ position: { x: mark.x + mark.width / 2 - axis.x, y: 50 } })
    await page.evaluate(() => new Promise(requestAnimationFrame))
  }
  await details.waitFor()
  await check(page, 'timeline')

  // The report of the run begins with its holds, and has the steps on request.
  await page.getByRole('link', { name: 'Run report' }).click()
  await page.locator('.incidents').getByText('pump is Fault').waitFor()
  assert.equal(await page.getByLabel('Run report').getByText('the database was away').count(), 1)
  assert.equal(await page.locator('.record.Step').count(), 0)
  await page.getByText('Show 1 successful step').click()
  await page.locator('.record.Step').waitFor()
})
