// The panel of the device "pump" follows the API, and makes a manifest that the Go test applies.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { accessible, pictures, run, step } from './page.mjs'

await run(
  async page => {
    await page.getByRole('link', { name: 'Devices' }).click()
    await page.locator('.device .name').click()
    await page.getByRole('button', { name: 'Make 251 tags' }).click()
    await page.getByLabel('Read values').check()
    await page.getByText('Only the first 200 channels have values.').waitFor()

    await page.getByLabel('Unit of the tags').fill('pump 1')
    await page.getByText('"pump 1" is not the name of a Unit').waitFor()
    await page.getByLabel('Unit of the tags').fill('Pump ')
    await page.getByText('adds 251 read-only tags to Unit pump').waitFor()
    await page.getByLabel('Search channels').fill('temperature')
    await page.getByText('adds 1 read-only tag to Unit pump, and replaces nothing. It leaves out 1 channel').waitFor()

    const temperature = page.locator('.channel .value').first()
    await temperature.getByText('215 W').waitFor()
    await step('correct')
    await temperature.getByText('215 kW').waitFor()

    await page.getByRole('button', { name: 'Copy' }).click()
    await page.getByRole('button', { name: 'Copied' }).waitFor()
    const manifest = await page.evaluate(() => navigator.clipboard.readText())
    assert.doesNotMatch(manifest, /spare|kind: Unit/)
    writeFileSync(process.env.MANIFEST, manifest)
    await pictures(page, 'manifest')
    await accessible(page, 'a manifest')
  },
  { permissions: ['clipboard-read', 'clipboard-write'] },
)
