// Stands for the database of the application.
const products = new Map([['1', { name: 'Teapot' }]]);

export async function findProduct(id) {
  return products.get(id);
}

export async function saveProduct(id, product) {
  products.set(id, product);
}
