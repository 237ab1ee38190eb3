// Problems are whole sentences at each width, also with long names, and the page shows all findings of a sweep.
import { accessible, complete, picture, run } from './page.mjs'

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)
  const check = async name => {
    await complete(page, name)
    await accessible(page, name)
    await picture(page, `problems-${name}`)
    await page.setViewportSize({ width: 390, height: 800 })
    await complete(page, name, [390])
    await picture(page, `problems-${name}-390`, { fullPage: true })
    await page.setViewportSize({ width: 1280, height: 800 })
  }

  await page.locator('.alarm', { hasText: 'edge-1 does not answer.' }).waitFor()
  await page.getByText('conductivity-of-the-return-flow').waitFor()
  await check('plant')

  await go('unit/clean-in-place-of-the-second-filling-line')
  // A failed device has one line. A tag has a line only for a problem of its own.
  await page.getByText('doser has no current value for 2 tags.').click()
  await page.getByText('connect: connection refused').waitFor()
  await page.locator('.tag .cause').getByText('Failed or out of range.').click()
  await page.getByText('0123456789').waitFor()
  await check('unit')

  await go('devices/doser')
  await page.locator('.device', { hasText: 'It gets no password' }).waitFor()
  await check('devices')

  // On a telephone, the channels are far below the screen. They appear when the screen gets wide.
  await page.setViewportSize({ width: 390, height: 400 })
  await go('devices/mixer')
  await page.getByText('1 channel').waitFor()
  await page.evaluate(() => scrollTo(0, 0))
  await page.locator('.channel').waitFor({ state: 'detached' })
  await page.setViewportSize({ width: 1280, height: 400 })
  await page.locator('.channel').waitFor()
  await page.setViewportSize({ width: 1280, height: 800 })

  await go('machines')
  await page.getByText('5 of 254 addresses responded').waitFor()
  await page.locator('tr', { hasText: '192.0.2.7' }).getByText('It has no usable serial number.').waitFor()
  await page.locator('tr', { hasText: '192.0.2.8' }).getByText('It has the UUID of ADV2345001 at 192.0.2.1.').waitFor()
  await page.locator('tr', { hasText: 'edge-1' }).getByText('Running: Unreachable').waitFor()
  await page.getByRole('link', { name: 'ADV9000001', exact: true }).click()
  await page.getByText('The serial number differs.').waitFor()
  await check('machines')
})
