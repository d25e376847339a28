/** colorOf gives a user the same color in every window. */
export function colorOf(name: string): string {
  const hue = [...name].reduce((sum, letter) => (sum * 61 + letter.codePointAt(0)!) % 360, 0);
  return `oklch(52% 0.14 ${hue})`;
}

export function Avatar({ name }: { name: string }) {
  return <span className="avatar" role="img" aria-label={name} title={name} style={{ background: colorOf(name) }}>{[...name][0]}</span>;
}
