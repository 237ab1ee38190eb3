// An approver follows the advice for an installed machine whose approval was withdrawn.
import { run } from './page.mjs'

await run(async page => {
  await page.getByRole('link', { name: 'Machines' }).click()
  const offer = page.getByRole('link', { name: 'Approve control-1' })
  await offer.click()
  await page.getByRole('button', { name: 'Review' }).click()
  await page.getByText('Keeps the installed Talos').waitFor()
  await page.getByRole('button', { name: 'Approve', exact: true }).click()
  await offer.waitFor({ state: 'detached' })
})
