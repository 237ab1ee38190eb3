// Each step that a page advises has its form or its button.
import { pictures, run } from './page.mjs'

await run(async page => {
  await page.getByRole('link', { name: 'press', exact: true }).first().click()
  await page.getByText('Last resort').click()
  await page.getByRole('link', { name: 'CLEAR with override' }).click()
  await page.getByText('CLEAR needs an override: the equipment has not stopped.').waitFor()
  await page.getByText('Ignore these problems').click()
  await page.getByLabel('Why is that safe?').fill('it needs its watchdog')
  await page.getByRole('button', { name: 'CLEAR anyway' }).waitFor()
  await pictures(page, 'offers-clear')

  await page.getByRole('link', { name: 'Machines' }).click()
  await page.getByRole('link', { name: 'Approve edge-1' }).click()
  await page.getByRole('button', { name: 'Review' }).click()
  await page.getByText('Keeps the installed Talos').waitFor()
  await pictures(page, 'offers-withdrawn')
  await page.getByRole('button', { name: 'Approve', exact: true }).click()
  await page.getByRole('link', { name: 'Approve edge-1' }).waitFor({ state: 'detached' })

  await page.getByRole('link', { name: 'Undo edge-2' }).click()
  await pictures(page, 'offers-rejected')
  await page.getByRole('button', { name: 'Withdraw the rejection' }).click()
  await page.getByRole('heading', { name: 'Approve this machine' }).waitFor()
})
