// Returns the text that starts inside the viewport, without hidden text and closed folds.
(() => {
  const [walker, range] = [document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), document.createRange()];
  const isOnScreen = (box) => box.width > 0 && box.top >= 0 && box.bottom <= innerHeight && box.left >= 0 && box.left < innerWidth;
  const texts = [];
  while (walker.nextNode()) {
    range.selectNodeContents(walker.currentNode);
    const [firstLine] = range.getClientRects();
    if (firstLine && isOnScreen(firstLine) && walker.currentNode.parentElement.checkVisibility()) texts.push(walker.currentNode.data);
  }
  return texts.join(" ").replace(/\s+/g, " ");
})();
