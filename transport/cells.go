package transport

// CellsVersion is the first version with operations on cells.
const CellsVersion = 12

// cellsFollow stands in a check where a reservation would have its verb. Operations on cells follow.
const cellsFollow byte = 0
