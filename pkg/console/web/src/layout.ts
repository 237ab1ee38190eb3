// Where the tiles of the plant are. That depends only on the Units and on the screen, and never on a state.
export type Placed = { name: string; area?: string }
// Stretch is the part of an area that is in one row. It continues the area if that began in an earlier row.
export type Stretch = { area: string; names: string[]; continues: boolean }

// Each key value is a row of its tile. Large tiles add trends, and small ones have only the first value. The sizes are in pixels, and
// frame is the height that is not for values.
const sizes = {
  large: { width: 340, height: 300, tallest: 440, frame: 174 },
  medium: { width: 206, height: 230, tallest: 310, frame: 142 },
  small: { width: 180, height: 150, tallest: 170, frame: 128 },
}
type Size = keyof typeof sizes
const valueHeight = 42
// The tiles of a single column have room for all values and for longer texts.
const singleColumnHeight = 400

export const { compare } = new Intl.Collator('en', { numeric: true })

// byPlace sorts Units by area and name. Those without an area are last.
export const byPlace = (x: Placed, y: Placed) =>
  Number(!x.area) - Number(!y.area) || compare(x.area ?? '', y.area ?? '') || compare(x.name, y.name)

// rowsOf fills rows with sorted Units. With tidy, an area that does not fit in the rest of a row begins a new one.
export function rowsOf(units: Placed[], columns: number, tidy: boolean) {
  const rows: Stretch[][] = []
  let free = 0
  for (const [area, members] of Map.groupBy(units, unit => unit.area ?? '')) {
    if (tidy && members.length > free) free = 0
    for (let next = 0; next < members.length;) {
      if (free === 0) {
        rows.push([])
        free = columns
      }
      const names = members.slice(next, next + free).map(unit => unit.name)
      rows.at(-1)!.push({ area, names, continues: next > 0 })
      next += names.length
      free -= names.length
    }
  }
  return rows
}

// arrange returns the arrangement with the widest tiles of a size that fits in a space. If none fits, it takes the most columns.
function arrange(units: Placed[], size: Size, width: number, height: number) {
  const most = Math.max(size === 'large' ? 1 : 2, Math.floor(width / sizes[size].width))
  const wanted = Math.min(most, Math.max(2, Math.round(Math.sqrt(1.5 * units.length))))
  const inColumns = (columns: number, tidy: boolean) => {
    const rows = rowsOf(units, columns, tidy)
    const least = columns === 1 ? singleColumnHeight : sizes[size].height
    const share = Math.floor(height / rows.length)
    const rowHeight = Math.max(least, Math.min(share, sizes[size].tallest))
    const values = Math.max(1, Math.min(4, Math.floor((rowHeight - sizes[size].frame) / valueHeight)))
    return { size, columns, rows, rowHeight, values, fits: share >= least }
  }
  const all = [true, false].flatMap(tidy => [wanted, Math.min(most, wanted + 1), most].map(columns => inColumns(columns, tidy)))
  return all.find(layout => layout.fits) ?? inColumns(most, size === 'small')
}

export type Layout = ReturnType<typeof arrange>

// layoutOf arranges the largest tiles that fit. More than 40 Units always get small ones. Up to 6 never do, so that they keep their
// buttons: they get large ones, or medium ones if the screen has space for only one large tile in a row.
export function layoutOf(units: Placed[], width: number, height: number) {
  const large = units.length <= 12 && arrange(units, 'large', width, height)
  const few = units.length <= 6
  if (large && (large.fits || (few && large.columns > 1))) return large
  const medium = units.length <= 40 && arrange(units, 'medium', width, height)
  return medium && (medium.fits || few) ? medium : arrange(units, 'small', width, height)
}
