// The user may not list alarms, and the journal is unavailable. The page never looks as if nothing had happened, and commands work.
import assert from 'node:assert/strict'
import { check, run } from './page.mjs'

await run(async page => {
  await page.getByRole('alert').getByText('You do not have permission to list and watch alarms').waitFor()
  await page.getByRole('link', { name: 'alarms not known' }).click()
  await page.getByText('The alarms are not known.').waitFor()
  assert.equal(await page.getByText(/no alarms/i).count(), 0)

  await page.getByRole('link', { name: 'Journal' }).click()
  await page.getByText('The database is away.').waitFor()
  assert.equal(await page.getByText('There are no records').count(), 0)

  await page.getByRole('link', { name: 'Plant' }).click()
  await page.locator('.unit', { hasText: 'mixing' }).getByText('pump').first().waitFor()
  await page.getByRole('link', { name: 'dosing', exact: true }).click()
  await page.getByText('States may be missing.').waitFor()
  await page.getByRole('button', { name: 'HOLD' }).click()
  await page.locator('.title', { hasText: 'Held' }).waitFor()
  await check(page, 'unreadable')
})
