// What all scenarios share: a browser, the page, pictures, and an accessibility checker.
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { chromium } from 'playwright-core'

const { CHROMIUM, LINK, PLANT, PICTURES } = process.env
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
mkdirSync(PICTURES, { recursive: true })

// step runs a step of the Go test.
export async function step(name) {
  const answer = await fetch(`${PLANT}/${name}`)
  assert.ok(answer.ok, `${name}: ${await answer.text()}`)
}

// run opens the console and runs a scenario. It fails if the page logs an error or contacts another host.
export async function run(scenario, options = {}) {
  const browser = await chromium.launch({
    executablePath: CHROMIUM,
    args: [
      '--autoplay-policy=document-user-activation-required',
      '--disable-gpu',
      // The shared console has a certificate of the test.
      '--ignore-certificate-errors',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
    ],
  })
  const problems = []
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, bypassCSP: false, ...options })
  context.setDefaultTimeout(60_000)
  const page = await context.newPage()
  page.on('console', message => {
    if (message.type() === 'error') problems.push(message.text())
  })
  page.on('pageerror', error => problems.push(String(error)))
  page.on('request', request => {
    if (new URL(request.url()).host !== new URL(LINK).host) problems.push(`request to ${request.url()}`)
  })
  try {
    await page.goto(LINK)
    await page.locator('main').waitFor()
    await scenario(page, problems)
    assert.deepEqual(problems, [])
  } catch (error) {
    await page.screenshot({ path: `${PICTURES}/failed.png` })
    // The log of CI has no pictures, and a scenario can have several pages.
    for (const open of browser.contexts().flatMap(one => one.pages())) {
      console.log(`${open.url()} shows:\n${(await open.locator('body').innerText()).slice(0, 2000)}`)
    }
    throw error
  } finally {
    await browser.close()
  }
}

export const picture = (page, name, options = {}) => page.screenshot({ path: `${PICTURES}/${name}.png`, ...options })

// scroll scrolls down and up again, and prints how long the frames took. BenchmarkLongFrames reads that.
export async function scroll(page) {
  const times = await page.evaluate(async () => {
    const frames = []
    let last = performance.now()
    for (let i = 0; i < 300; i++) {
      scrollBy(0, i < 150 ? 400 : -300)
      await new Promise(requestAnimationFrame)
      const now = performance.now()
      frames.push(now - last)
      last = now
    }
    return frames.sort((a, b) => a - b)
  })
  console.log(`frames: median ${times[150].toFixed(1)} ms, p95 ${times[285].toFixed(1)} ms`)
}

// accessible fails if the page has a finding of axe. The checker runs outside of the page's own policy.
export async function accessible(page, where) {
  const findings = await page.evaluate(
    `(() => { const module = undefined; ${axe}; return axe.run(document, { resultTypes: ['violations'] }) })()`,
  )
  assert.deepEqual(
    findings.violations.map(
      found =>
        `${found.id}: ${found.nodes
          .map(node => node.html)
          .slice(0, 3)
          .join(' ')}`,
    ),
    [],
    `accessibility of ${where}`,
  )
}

// settled waits for the font, and until the lists have measured their rows.
export const settled = page =>
  page.evaluate(async () => {
    await document.fonts.ready
    for (let calm = 0; calm < 6; calm = document.querySelector('.outdated') ? 0 : calm + 1) await new Promise(requestAnimationFrame)
  })

// inSight fails if a part of a text or button is outside the screen, clipped, or covered.
export async function inSight(part) {
  await part.waitFor()
  await settled(part.page())
  const seen = await part.evaluate(one => {
    const { left, right, top, bottom } = one.getBoundingClientRect()
    const corners = [document.elementFromPoint(left + 4, top + 4), document.elementFromPoint(right - 4, bottom - 4)]
    return corners.every(at => one.contains(at)) && one.scrollHeight <= one.clientHeight && one.scrollWidth <= one.clientWidth
  })
  assert.ok(seen, `${part} is out of sight`)
}

function cutTexts(page, shortened) {
  return page.evaluate(async shortened => {
    // Lists need some frames to measure and place their rows.
    for (let frame = 0; frame < 6; frame++) await new Promise(requestAnimationFrame)
    const clipped = [...document.querySelectorAll(`main :not(svg, svg *, input, ${shortened})`)].filter(
      one => getComputedStyle(one).overflow === 'hidden' && (one.scrollWidth > one.clientWidth || one.scrollHeight > one.clientHeight),
    )
    const covered = [...document.querySelectorAll('.list > li:not(:last-child)')].filter(
      row => row.getBoundingClientRect().top + row.scrollHeight > row.nextElementSibling.getBoundingClientRect().top + 1,
    )
    const wide = document.documentElement.scrollWidth > innerWidth ? ['the page is wider than the screen'] : []
    // A number has at most 24 characters. It must be in one line, also in a sentence. In a value, it must stay in its own box.
    const broken = []
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
    while (texts.nextNode()) {
      const text = texts.currentNode
      const box = text.parentElement.closest('.value b')
      for (const { 0: number, index } of text.data.matchAll(/(?<!\S)-?\d+(\.\d+)?(e[+-]\d+)?(?=[,.]?(\s|$))/g)) {
        const range = new Range()
        range.setStart(text, index)
        range.setEnd(text, index + number.length)
        const lines = new Set([...range.getClientRects()].map(line => line.top))
        if (lines.size > 1 && number.length <= 24) broken.push(`${number} is split`)
        const ends = box ? [box, box.closest('.value'), box.closest('.unit, .panel')].map(one => one.getBoundingClientRect().right) : []
        if (ends.some(end => range.getBoundingClientRect().right > end + 1)) broken.push(`${number} leaves its box`)
      }
    }
    return [...clipped, ...covered].map(one => one.textContent).concat(wide, broken)
  }, shortened)
}

// complete fails if a text is cut off or covered by the next row, or a number is split, on a telephone, a tablet or a large screen.
// shortened selects the parts that need not show their whole text.
export async function complete(page, where, widths = [360, 900, 1280], shortened = '.hidden') {
  const { height } = page.viewportSize()
  for (const width of widths) {
    await page.setViewportSize({ width, height })
    let cut = await cutTexts(page, shortened)
    // A value can arrive just before the look, and its row is placed some frames later.
    for (let look = 1; look < 10 && cut.length; look++) cut = await cutTexts(page, shortened)
    assert.deepEqual(cut, [], `these texts of ${where} are cut off at ${width} pixels`)
  }
}

// tidy fails unless the values of each tile are rows, with their gauges in line and with space above the text that follows them.
export async function tidy(page) {
  await settled(page)
  const untidy = await page.locator('.unit').evaluateAll(tiles =>
    tiles.flatMap(tile => {
      const boxes = selector => [...tile.querySelectorAll(selector)].map(one => one.getBoundingClientRect())
      const inLine = ['.value', '.gauge', '.spark'].every(part => new Set(boxes(part).map(box => box.left)).size <= 1)
      const apart = boxes('.spark').every(spark => boxes('.news > *')[0].top >= spark.bottom + 6)
      return inLine && apart ? [] : [tile.textContent]
    }),
  )
  assert.deepEqual(untidy, [])
}

// check looks at a page on a telephone and on the screen of a control room.
export async function check(page, name) {
  const before = page.viewportSize()
  for (const width of [390, 1920]) {
    await complete(page, name, [width])
    await picture(page, `${name}-${width}`)
  }
  await accessible(page, name)
  await page.setViewportSize(before)
}

// pictures takes a picture on a telephone, a tablet and a laptop.
export async function pictures(page, name) {
  const before = page.viewportSize()
  for (const width of [390, 820, 1440]) {
    await complete(page, name, [width])
    await picture(page, `${name}-${width}`)
  }
  await page.setViewportSize(before)
}
