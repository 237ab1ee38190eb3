// An approver types the fingerprint from the machine's own screen, and follows the machine until it runs.
import { picture, run } from './page.mjs'

const { SERIAL, FINGERPRINT } = process.env

await run(async page => {
  await page.getByRole('link', { name: 'Machines' }).click()
  await page.getByRole('link', { name: `Approve ${SERIAL}` }).click()
  await page.getByLabel('control plane').check()
  await page.getByLabel('/dev/', { exact: false }).first().check()
  await page.getByLabel('Host name').fill('control-1')
  await page.getByLabel('Fingerprint').fill(FINGERPRINT.slice(0, 8))
  await page.getByRole('button', { name: 'Review' }).click()
  await page.getByText('spec.network.hostname').waitFor()
  await picture(page, 'approval')
  await page.getByRole('button', { name: 'Approve' }).click()
  await page.locator('.steps').waitFor()
  await picture(page, 'approval-progress')
  await page.locator('.steps [aria-current]', { hasText: 'Running' }).waitFor({ timeout: 180_000 })
})
