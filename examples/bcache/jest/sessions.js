/** Adds an item to the cart of a session. */
async function addToCart(cache, session, item) {
  return cache.update(session, (old = { cart: [] }) => ({ ...old, cart: [...old.cart, item] }), '30m');
}

module.exports = { addToCart };
