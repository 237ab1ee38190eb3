// The trends of a Unit's tags: small ones in the rows, a large chart, and only for tags on the screen.
import assert from 'node:assert/strict'
import { accessible, picture, run, scroll, step } from './page.mjs'

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)

  // The plant shows the alarm of a tag, and marks the value.
  await page.setViewportSize({ width: 1920, height: 1080 })
  const drying = page.locator('.unit', { hasText: 'drying' })
  await drying.getByText('Reduce the burner to 60 %.').waitFor()
  await drying
    .locator('.value', { hasText: /outlet.*high/ })
    .getByRole('img', { name: 'Priority 2' })
    .waitFor()
  assert.equal(await drying.locator('.value').count(), 2)
  await drying.locator('.spark', { hasText: 'last 10 min' }).nth(1).waitFor()
  await picture(page, 'key-values')
  await page.setViewportSize({ width: 1280, height: 800 })

  await go('alarms')
  await page.locator('.alarm', { hasText: 'Outlet is above 90 °C.' }).getByText('drying/outlet').click()
  await page.getByText('Air behind the dryer').waitFor()
  await picture(page, 'alarms-of-tags')

  await go('unit/drying')
  const chart = page.getByRole('group', { name: 'Chart' })
  const small = name => page.getByRole('button', { name: `Trend of ${name},` })
  const lineOf = picture => picture.locator('path.last').last()
  const fills = async picture => {
    const part = await lineOf(picture).evaluate(line => line.getBBox().width)
    assert.ok(part > 85, `the curve has ${part} % of the axis`)
  }

  // The chart begins with the key values. Each unit has its own scale.
  await chart.getByText('Last 10 min').waitFor()
  await chart.getByText(/drying\/outlet .* to .* °C, now .* °C/).waitFor()
  await chart.getByText('high 90').waitFor()
  assert.equal(await chart.locator('.lane').count(), 2)

  // The scale is the declared range, so a steady value is calm. Only the chart can zoom.
  const heightOf = picture => lineOf(picture).evaluate(line => line.getBBox().height)
  const outlet = chart.locator('.plot').first()
  for (const picture of [small('drying/outlet'), outlet]) assert.ok((await heightOf(picture)) < 15)
  const calm = await heightOf(outlet)
  await chart.getByText('Zoom in').click()
  assert.ok((await heightOf(outlet)) > 2 * calm)
  await chart.getByText('Zoom out').click()

  // A gap in the values is a gap in the line. An axis begins with the first value.
  await page.getByLabel('1 h', { exact: true }).check()
  await chart.getByText('Last 1 h').waitFor()
  for (const picture of [small('drying/outlet'), chart.locator('.plot').first()])
    assert.equal((await lineOf(picture).getAttribute('d')).split('M').length, 3)
  await page.getByRole('button', { name: 'Trend of drying/flow, 10 min' }).waitFor()
  await fills(small('drying/flow'))
  assert.match(await lineOf(small('drying/flow')).getAttribute('d'), /L/, 'a measurement that keeps moving has a slope')

  // The keyboard adds tags, and reads values. Tags with the same unit share a scale, and differ by their line.
  for (const name of ['drying/inlet', 'drying/fan']) await small(name).press('Enter')
  assert.equal(await chart.locator('.lane').count(), 3)
  const dashes = await chart
    .locator('.plot')
    .first()
    .locator('path.last')
    .evaluateAll(lines => lines.map(line => getComputedStyle(line).strokeDasharray))
  assert.equal(new Set(dashes).size, 2)
  const time = page.getByLabel('Time in the chart')
  for (let i = 0; i < 12; i++) await time.press('ArrowLeft')
  await chart.getByText(/drying\/outlet .* to .* °C, last /).waitFor()
  assert.match(await time.getAttribute('aria-valuetext'), /^At .*; drying\/flow .* m³\/h/)
  const { width } = await time.boundingBox()
  await time.hover({ position: { x: width * 0.53, y: 100 } })
  await chart.getByText('drying/outlet no value').waitFor()
  await time.hover({ position: { x: width * 0.9, y: 100 } })
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme })
    await picture(page, `trends-${colorScheme}`)
    await accessible(page, `trends, ${colorScheme}`)
  }
  await page.emulateMedia({ colorScheme: 'light' })
  await page.setViewportSize({ width: 390, height: 844 })
  await picture(page, 'trends-390', { fullPage: true })
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390)
  await page.setViewportSize({ width: 1280, height: 800 })

  // Live values continue the trend with each second. The runtime has only 7 intervals for a minute.
  await page.getByLabel('1 min', { exact: true }).check()
  await chart.getByText('Last 1 min').waitFor()
  await page.waitForFunction(() => document.querySelectorAll('.plot')[1].querySelector('.last').getAttribute('d').split(/[LV]/).length > 14)
  await picture(page, 'trends-minute')

  // A tag without a history has an axis of seconds.
  for (const name of ['outlet', 'inlet', 'flow']) await page.getByLabel(`Remove drying/${name} from the chart`).click()
  await chart.getByText('There are no earlier values.').waitFor()
  await chart.getByText(/^Last \d+ s$/).waitFor()
  await chart.getByText(/drying\/fan constant at On for \d+ s$/).waitFor()
  await small('drying/fan').click()
  await chart.waitFor({ state: 'detached' })

  // The curve of a Bad tag ends with its last usable value.
  await go('unit/mixing')
  await page.getByLabel('10 min', { exact: true }).check()
  await chart.getByText(/mixing\/pump-speed .* in \d min, no value now/).waitFor()
  const end = await lineOf(small('mixing/pump-speed')).evaluate(line => line.getBBox().x + line.getBBox().width)
  assert.ok(end < 75, `the curve ends at ${end} % of the axis`)
  await picture(page, 'trends-held')

  // A value that only rises is drawn so, also where the live values continue the history, and whatever the clock of its runtime shows.
  for (const name of ['agrees', 'behind', 'ahead', 'far-ahead']) {
    await go(`unit/${name}`)
    await chart.getByText(`${name}/level`).waitFor()
    await chart.getByText(/^Last [2-5]\d s$/).waitFor()
    const points = async () => (await lineOf(chart.locator('.plot')).getAttribute('d')).split(/[LV]/).length
    for (const history = await points(); (await points()) < history + 2;) await page.waitForTimeout(200)
    const line = await lineOf(chart.locator('.plot')).getAttribute('d')
    const heights = [...line.matchAll(/[ V](-?[\d.]+)/g)].map(found => Number(found[1]))
    assert.deepEqual(
      heights,
      heights.toSorted((a, b) => b - a),
      `${name}: ${line}`,
    )
    assert.match(line, /^M[^HM]*L[^M]*$/, `${name} begins flat, or has a gap`)
  }

  await go('unit/tank-farm')
  await page.locator('.trend path.last').first().waitFor()
  await step('few')
  await scroll(page)
  await page.locator('.trend path.last').first().waitFor()
  await picture(page, 'many-trends')
})
