// The product's mark and name.

const icon = document.querySelector<HTMLLinkElement>('link[rel=icon]')?.href;

export function Logo() {
  return (
    <span class="logo">
      <img src={icon} alt="" width={28} height={28} />
      Tern
    </span>
  );
}
