export const PROPERTY_BUGS = [];
