// An approver keeps what a manifest declares, types the fingerprint from the machine's own screen, and follows the machine until it runs.
import assert from 'node:assert/strict'
import { picture, pictures, run } from './page.mjs'

const { SERIAL, FINGERPRINT } = process.env

await run(async page => {
  await page.getByRole('link', { name: 'Machines' }).click()
  await page.getByRole('link', { name: `Approve ${SERIAL}` }).click()
  assert.ok(await page.getByLabel('control plane (declared)').isChecked())
  assert.ok(await page.getByLabel(/^ ?\/dev\/.* \(declared\)$/).isChecked())
  const hostname = page.getByLabel('Host name')
  assert.equal(await hostname.inputValue(), 'control-1')
  await page.getByLabel('Fingerprint').fill(FINGERPRINT.slice(0, 8))
  await hostname.fill('Control 1')
  await page.getByText('You have changed a declared value.').waitFor()
  await page.getByRole('button', { name: 'Review' }).click()
  await page.getByText(/^"Control 1" is not a host name: use only/).waitFor()
  await pictures(page, 'approval-refused')
  await hostname.fill('control-1')
  await page.getByRole('button', { name: 'Review' }).press('Enter')
  await page.getByText('spec.network.hostname').waitFor()
  await picture(page, 'approval')
  await page.getByRole('button', { name: 'Approve' }).press('Enter')
  await page.locator('.steps').waitFor()
  assert.equal(await page.getByText('no longer waits').count(), 0)
  await picture(page, 'approval-progress')
  await page.locator('.steps [aria-current]', { hasText: 'Running' }).waitFor({ timeout: 180_000 })
})
