// Two clusters have a device with the same name. The page shows and changes the one that the user has chosen.
import assert from 'node:assert/strict'
import { picture, run, step } from './page.mjs'

await run(async page => {
  const cluster = page.getByLabel('Cluster', { exact: true })
  const choose = async name => {
    await cluster.selectOption(name)
    await page.waitForURL(`**/?cluster=${name}*`)
    await page.locator('.unit', { hasText: `only-${name}` }).waitFor()
    assert.equal(await cluster.inputValue(), name)
  }
  await page.locator('.unit', { hasText: 'only-north' }).waitFor()
  // A site that has only devices is in the menu too.
  await page.getByLabel('Site', { exact: true }).locator('option', { hasText: 'devices-of-north' }).waitFor({ state: 'attached' })
  await choose('south')
  await page.getByLabel('Site', { exact: true }).locator('option', { hasText: 'devices-of-south' }).waitFor({ state: 'attached' })
  assert.equal(await page.locator('.unit', { hasText: 'only-north' }).count(), 0)
  await page.getByRole('link', { name: 'Devices', exact: true }).click()
  await page.locator('main').getByRole('link', { name: 'pump' }).click()
  await page.getByRole('button', { name: 'Take out of service: pump' }).click()
  await page.getByLabel('Reason').fill('new seal')
  await page.getByRole('button', { name: 'Take out of service', exact: true }).click()
  await page.getByRole('button', { name: 'Put back into service' }).waitFor()
  await step('changed')

  // One cluster is lost. The other one still works.
  await page.getByRole('link', { name: 'Plant' }).click()
  await step('lose')
  await page.getByText('No connection for').waitFor()
  await picture(page, 'cluster-lost')
  await choose('north')
  assert.equal(await page.getByText('No connection for').count(), 0)
  await cluster.selectOption('south')
  await page.getByText('No connection for').waitFor()
  await page.locator('.unit', { hasText: 'only-south' }).waitFor()
})
