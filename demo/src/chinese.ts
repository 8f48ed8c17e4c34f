/** The Chinese texts of the page. Titles of properties and choices are in the contract. */
export const CHINESE = {
  // Views and tools
  Select: '选择',

  // Annotations, drawings, routes and the storyboard
  Storyboard: '故事板',

  // The page
  Guest: '访客',
};
