// Draws a decoded number as its kind asks: a mean, a rate or a sum.
import { counted, measured, type Panel } from '../history/panels.ts';
import type { Graph } from '../history/sources.ts';
import type { Colour, Series } from '../ui/index.ts';
import type { Value } from './value.tsx';

const FORMS = [
  { series: 'measurementRates', label: 'Rate', note: 'Increase per hour' },
  { series: 'measurementSums', label: 'Sum', note: 'Sum' },
  { series: 'measurements', label: 'Mean', note: 'Mean' },
] as const;

/** The server sends a rate or a sum only for the kinds that need one. */
export function valuePanel(
  graph: Graph,
  { key, name, unit }: Pick<Value, 'key' | 'name' | 'unit'>,
  line?: { label: string; tone: Colour },
): Panel {
  for (const form of FORMS) {
    const found = graph.series.find((one) => one.name === form.series && one.key === key);
    if (!found) continue;
    const isSum = form.label === 'Sum';
    const draw: (...given: Parameters<typeof measured>) => Series[] = isSum ? counted : measured;
    const series = draw(
      line?.label ?? form.label,
      line?.tone ?? 2,
      found.values,
      found.unit || unit,
    );
    return { title: name, key, kind: isSum ? 'bars' : 'levels', series, note: form.note };
  }
  return { title: name, kind: 'levels', series: [] };
}

/** One panel for each number in the graph. `known` has their names and units. */
export function valuePanels(
  graph: Graph,
  known: readonly Pick<Value, 'key' | 'name' | 'unit' | 'kind'>[],
): Panel[] {
  return graph.series
    .filter((one) => one.name === 'measurements')
    .map(
      ({ key }) => known.find((one) => one.key === key) ?? { key, name: key, unit: '', kind: '' },
    )
    .filter((one) => one.kind !== 'STRING')
    .map((one) => valuePanel(graph, one));
}
