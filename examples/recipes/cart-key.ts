export function cartKey(id: unknown): string {
  if (/^[1-9]\d{0,14}$/.test(String(id))) return `cart:${String(id)}`;
  throw Object.assign(new Error("invalid cart id"), { statusCode: 400 });
}
