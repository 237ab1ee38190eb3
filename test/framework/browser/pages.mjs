// Every page, at two widths and in both themes.
import assert from 'node:assert/strict'
import { accessible, picture, run, step } from './page.mjs'

await run(async page => {
  await page.locator('.unit .value').first().waitFor()
  // What needs no action at the equipment is grey.
  const quiet = { '.sound': 'borderColor', '.flag:text("returned")': 'borderColor', '.alarm .hollow .shape >> nth=0': 'stroke' }
  for (const [part, property] of Object.entries(quiet)) {
    if (part.startsWith('.alarm')) await page.goto(page.url().replace(/#.*/, '') + '#/site-a/alarms')
    const colour = await page.locator(part).evaluate((one, property) => getComputedStyle(one)[property], property)
    const channels = colour.match(/\d+/g).map(Number)
    assert.ok(Math.max(...channels) - Math.min(...channels) < 25, `${part} is ${colour}`)
  }

  const pages = {
    plant: 'plant',
    unit: 'unit/mixing',
    restart: 'unit/mixing?do=RESTART',
    running: 'unit/drying',
    alarms: 'alarms',
    machines: 'machines',
    approve: 'machines/3f1d2c4b-5a69-4788-9c0d-1e2f3a4b5c01',
    devices: 'devices',
    device: 'devices/pump',
  }
  for (const [name, path] of Object.entries(pages)) {
    await page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)
    await page.waitForTimeout(700)
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme })
      await page.setViewportSize({ width: 1280, height: 800 })
      await page.waitForTimeout(350)
      await picture(page, `${name}-${colorScheme}`)
      await accessible(page, `${name}, ${colorScheme}`)
    }
    await page.emulateMedia({ colorScheme: 'light' })
    await page.setViewportSize({ width: 390, height: 844 })
    await page.waitForTimeout(350)
    await picture(page, `${name}-390`)
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, `${name} is wider than the screen`)
    await page.setViewportSize({ width: 1280, height: 800 })
  }
})
