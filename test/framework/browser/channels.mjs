// The panel of a device follows the API, and makes manifests that the Go test applies together.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { accessible, pictures, run, step } from './page.mjs'

await run(
  async page => {
    const button = name => page.getByRole('button', { name, exact: true })
    const search = page.getByLabel('Search channels')
    const unit = page.getByLabel('Unit of the tags')
    const name = page.getByLabel('Name of the ControlModule')
    const text = page.getByLabel('Manifest', { exact: true })
    async function save(file) {
      await button('Copy').click()
      await button('Copied').waitFor()
      const manifest = await page.evaluate(() => navigator.clipboard.readText())
      writeFileSync(`${process.env.MANIFESTS}/${file}.yaml`, manifest)
      return manifest
    }

    await page.getByRole('link', { name: 'Devices' }).click()
    await page.locator('.device .name', { hasText: 'pump' }).click()
    await page.getByLabel('Read values').check()
    await page.getByText('Only the first 200 channels have values.').waitFor()
    const temperature = page.locator('.channel .value').first()
    await temperature.getByText('215 W').waitFor()
    await step('correct')
    await temperature.getByText('215 kW').waitFor()

    // Two filters give two names. A name that is in use gives no manifest.
    await search.fill('temperature')
    await page.getByLabel('Read values').uncheck()
    await page.getByText('No tag: it is write-only.').waitFor()
    await button('Make a tag').click()
    await unit.fill('Härteofen')
    await page.getByText('such as haerteofen').waitFor()
    await unit.fill('Pump ')
    await page.getByText('Without a tag: temperature-limit (it is write-only).').waitFor()
    assert.doesNotMatch(await save('first'), /spare|kind: Unit/)
    await name.fill('pump')
    await page.getByText('the manifest would replace it').waitFor()
    assert.equal(await text.count(), 0)
    await button('Close the manifest').click()
    await search.fill('spare-249')
    await page.getByRole('checkbox', { name: 'spare-249' }).waitFor()
    await button('Make a tag').click()
    await save('second')

    // A selection spans filters, and has elements of arrays.
    await page.locator('.device .name', { hasText: 'plc' }).click()
    await search.fill('Rejects')
    await page.getByText('int32[5000]').waitFor()
    await page.getByRole('checkbox', { name: 'Rejects' }).check()
    await page.getByLabel('Elements of Rejects').fill('0-1, 4999')
    await search.fill('Grid')
    await page.getByRole('checkbox', { name: 'Grid' }).check()
    await search.fill('')
    await page.getByRole('checkbox', { name: 'Recipes' }).check()
    await page.setViewportSize({ width: 1280, height: 1300 })
    await pictures(page, 'arrays')
    await accessible(page, 'selected channels')
    await button('Make tags for 3 selected').click()
    await unit.fill('oven')
    await name.fill('counts')
    await page.getByText('ControlModule counts is new, and has 11 tags.').waitFor()
    await text.getByText('kind: Unit').waitFor()
    await pictures(page, 'manifest')
    await accessible(page, 'a manifest')

    // The text changes together with its sentence.
    await step('create the Unit')
    await page.getByText('Unit oven exists').waitFor()
    assert.doesNotMatch(await save('third'), /kind: Unit/)
    await step('apply')
    await page.getByText('ControlModule counts exists with the same 11 tags').waitFor()
  },
  { permissions: ['clipboard-read', 'clipboard-write'] },
)
